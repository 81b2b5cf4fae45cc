package call

import (
	"context"
	"net/http"

	"drover/internal/rpc"
)

// Plain declares a call that takes no argument, and returns one value.
func Plain[S, Out any](
	r Row[S], f func(S, context.Context) (Out, error),
) func(context.Context, *http.Client) (Out, error) {
	serve(r, func(ctx context.Context, s S, _ string, _ rpc.None) (Out, error) { return f(s, ctx) })
	return func(ctx context.Context, c *http.Client) (Out, error) {
		return send[Out](ctx, c, r.Method(), r.Target(""), nil)
	}
}

// Name declares a call that takes a name, and returns one value.
func Name[S any, N ~string, Out any](
	r Row[S], f func(S, context.Context, N) (Out, error),
) func(context.Context, *http.Client, N) (Out, error) {
	serve(r, func(ctx context.Context, s S, name string, _ rpc.None) (Out, error) { return f(s, ctx, N(name)) })
	return func(ctx context.Context, c *http.Client, name N) (Out, error) {
		return send[Out](ctx, c, r.Method(), r.Target(string(name)), nil)
	}
}

// Body declares a call that takes a JSON body, and returns one value.
func Body[S, In, Out any](
	r Row[S], f func(S, context.Context, In) (Out, error),
) func(context.Context, *http.Client, In) (Out, error) {
	serve(r, func(ctx context.Context, s S, _ string, in In) (Out, error) { return f(s, ctx, in) })
	return func(ctx context.Context, c *http.Client, in In) (Out, error) {
		return send[Out](ctx, c, r.Method(), r.Target(""), in)
	}
}

// NameBody declares a call that takes a name and a JSON body, and returns one value.
func NameBody[S any, N ~string, In, Out any](
	r Row[S], f func(S, context.Context, N, In) (Out, error),
) func(context.Context, *http.Client, N, In) (Out, error) {
	serve(r, func(ctx context.Context, s S, name string, in In) (Out, error) { return f(s, ctx, N(name), in) })
	return func(ctx context.Context, c *http.Client, name N, in In) (Out, error) {
		return send[Out](ctx, c, r.Method(), r.Target(string(name)), in)
	}
}

// NameNoReply declares a call that takes a name, and returns only an error.
func NameNoReply[S any, N ~string](
	r Row[S], f func(S, context.Context, N) error,
) func(context.Context, *http.Client, N) error {
	serve(r, func(ctx context.Context, s S, name string, _ rpc.None) (rpc.None, error) {
		return rpc.None{}, f(s, ctx, N(name))
	})
	return func(ctx context.Context, c *http.Client, name N) error {
		return rpc.Call(ctx, c, r.Method(), r.Target(string(name)), nil, nil)
	}
}

// BodyNoReply declares a call that takes a JSON body, and returns only an error.
func BodyNoReply[S, In any](
	r Row[S], f func(S, context.Context, In) error,
) func(context.Context, *http.Client, In) error {
	serve(r, func(ctx context.Context, s S, _ string, in In) (rpc.None, error) {
		return rpc.None{}, f(s, ctx, in)
	})
	return func(ctx context.Context, c *http.Client, in In) error {
		return rpc.Call(ctx, c, r.Method(), r.Target(""), in, nil)
	}
}

// NameBodyNoReply declares a call that takes a name and a JSON body, and returns only an error.
func NameBodyNoReply[S any, N ~string, In any](
	r Row[S], f func(S, context.Context, N, In) error,
) func(context.Context, *http.Client, N, In) error {
	serve(r, func(ctx context.Context, s S, name string, in In) (rpc.None, error) {
		return rpc.None{}, f(s, ctx, N(name), in)
	})
	return func(ctx context.Context, c *http.Client, name N, in In) error {
		return rpc.Call(ctx, c, r.Method(), r.Target(string(name)), in, nil)
	}
}

// List is like Plain, for a GET whose reply is a list that may be larger than rpc.MaxBody.
func List[S, T any](r Row[S], f func(S, context.Context) ([]T, error)) func(context.Context, *http.Client) ([]T, error) {
	r.Add(func(mux *http.ServeMux, pattern string, s S) {
		rpc.HandleList(mux, pattern, func(req *http.Request) ([]T, error) { return f(s, req.Context()) })
	})
	return func(ctx context.Context, c *http.Client) ([]T, error) { return rpc.List[T](ctx, c, r.Target("")) }
}

// serve adds a handler that decodes the body, validates the name, and replies with the result of f.
func serve[S, In, Out any](r Row[S], f func(ctx context.Context, s S, name string, in In) (Out, error)) {
	r.Add(func(mux *http.ServeMux, pattern string, s S) {
		rpc.Handle(mux, pattern, func(req *http.Request, in In) (none Out, err error) {
			name, err := r.NameOf(req)
			if err != nil {
				return none, err
			}
			return f(req.Context(), s, name, in)
		})
	})
}

func send[Out any](ctx context.Context, c *http.Client, method, target string, in any) (Out, error) {
	var out Out
	err := rpc.Call(ctx, c, method, target, in, &out)
	return out, err
}
