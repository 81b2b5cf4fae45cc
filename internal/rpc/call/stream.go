package call

import (
	"context"
	"io"
	"net/http"

	"drover/internal/rpc"
)

// PlainStream declares a call that takes no argument, and sends a stream of values.
func PlainStream[S, T any](
	r Row[S], f func(S, context.Context, func(T) error) error,
) func(context.Context, *http.Client, func(T) error) error {
	serveStream(r, func(ctx context.Context, s S, _ string, _ rpc.None, each func(T) error) error {
		return f(s, ctx, each)
	})
	return func(ctx context.Context, c *http.Client, each func(T) error) error {
		return rpc.Stream(ctx, c, r.Method(), r.Target(""), nil, each)
	}
}

// NameStream declares a call that takes a name, and sends a stream of values.
func NameStream[S any, N ~string, T any](
	r Row[S], f func(S, context.Context, N, func(T) error) error,
) func(context.Context, *http.Client, N, func(T) error) error {
	serveStream(r, func(ctx context.Context, s S, name string, _ rpc.None, each func(T) error) error {
		return f(s, ctx, N(name), each)
	})
	return func(ctx context.Context, c *http.Client, name N, each func(T) error) error {
		return rpc.Stream(ctx, c, r.Method(), r.Target(string(name)), nil, each)
	}
}

// BodyStream declares a call that takes a JSON body, and sends a stream of values.
func BodyStream[S, In, T any](
	r Row[S], f func(S, context.Context, In, func(T) error) error,
) func(context.Context, *http.Client, In, func(T) error) error {
	serveStream(r, func(ctx context.Context, s S, _ string, in In, each func(T) error) error {
		return f(s, ctx, in, each)
	})
	return func(ctx context.Context, c *http.Client, in In, each func(T) error) error {
		return rpc.Stream(ctx, c, r.Method(), r.Target(""), in, each)
	}
}

// NameBodyStream declares a call that takes a name and a JSON body, and sends a stream of values.
func NameBodyStream[S any, N ~string, In, T any](
	r Row[S], f func(S, context.Context, N, In, func(T) error) error,
) func(context.Context, *http.Client, N, In, func(T) error) error {
	serveStream(r, func(ctx context.Context, s S, name string, in In, each func(T) error) error {
		return f(s, ctx, N(name), in, each)
	})
	return func(ctx context.Context, c *http.Client, name N, in In, each func(T) error) error {
		return rpc.Stream(ctx, c, r.Method(), r.Target(string(name)), in, each)
	}
}

// Upgrade declares a POST that takes a name and a JSON body, and then carries raw bytes in both directions.
func Upgrade[S, In any](
	r Row[S], f func(S, context.Context, string, In) (io.ReadWriteCloser, error),
) func(context.Context, *http.Client, string, In) (io.ReadWriteCloser, error) {
	r.Add(func(mux *http.ServeMux, pattern string, s S) {
		rpc.HandleUpgrade(mux, pattern, func(req *http.Request, in In) (io.ReadWriteCloser, error) {
			name, err := r.NameOf(req)
			if err != nil {
				return nil, err
			}
			return f(s, req.Context(), name, in)
		})
	})
	return func(ctx context.Context, c *http.Client, name string, in In) (io.ReadWriteCloser, error) {
		return rpc.Upgrade(ctx, c, r.Target(name), in)
	}
}

// serveStream adds a handler that decodes the body, validates the name, and sends what f passes to each.
func serveStream[S, In, T any](r Row[S], f func(ctx context.Context, s S, name string, in In, each func(T) error) error) {
	r.Add(func(mux *http.ServeMux, pattern string, s S) {
		rpc.HandleStream(mux, pattern, func(req *http.Request, in In, each func(T) error) error {
			name, err := r.NameOf(req)
			if err != nil {
				return err
			}
			return f(req.Context(), s, name, in, each)
		})
	})
}
