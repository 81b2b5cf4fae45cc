package call

import (
	"context"
	"io"
	"net/http"
	"reflect"

	"drover/internal/rpc"
)

// Serve answers a request that has matched the route's pattern, by a call of server.
func (r *Route[S]) Serve(server S, valid Validator, w http.ResponseWriter, req *http.Request) {
	name, err := r.nameIn(req, valid)
	if err != nil {
		rpc.WriteError(w, err)
		return
	}
	if r.ByHand != nil {
		r.ByHand(server, name, w, req)
		return
	}
	c, err := r.read(name, w, req)
	if err != nil {
		rpc.WriteError(w, err)
		return
	}
	_, _, receiver := c.split()
	conn, upgrades := c.result.(*io.ReadWriteCloser)
	switch {
	case upgrades:
		rpc.ReplyUpgrade(w, req, func() (io.ReadWriteCloser, error) {
			err := c.On(req.Context(), server)
			return *conn, err
		})
	case receiver != nil:
		rpc.ReplyStream(w, req, func(ctx context.Context, send func(any) error) error {
			connect(receiver, send)
			return c.On(ctx, server)
		})
	case r.Stream:
		rpc.ReplyStream(w, req, func(ctx context.Context, send func(any) error) error {
			err := c.On(ctx, server)
			for i := 0; i < at(c.result).Len() && err == nil; i++ {
				err = send(at(c.result).Index(i).Interface())
			}
			return err
		})
	case r.List:
		err := c.On(req.Context(), server)
		rpc.ReplyList(w, at(c.result).Interface(), err)
	default:
		err := c.On(req.Context(), server)
		rpc.Reply(w, c.result, err)
	}
}

// read returns the call that a request asks for.
func (r *Route[S]) read(name string, w http.ResponseWriter, req *http.Request) (Call[S], error) {
	c := Call[S]{Route: r, result: &rpc.None{}}
	signature := reflect.TypeOf(r.Method)
	for i := 2; i < signature.NumIn(); i++ { // after the server and ctx
		c.Args = append(c.Args, reflect.New(signature.In(i)).Interface())
	}
	if signature.NumOut() == 2 {
		c.result = reflect.New(signature.Out(0)).Interface()
	}
	if r.hasName() {
		at(c.Args[0]).SetString(name)
	}
	body, unpack := c.body()
	if body == nil {
		body = &rpc.None{}
	}
	err := rpc.Read(w, req, body)
	unpack()
	return c, err
}

// connect sets the argument that receives a stream to one that passes each value to send.
func connect(receiver any, send func(any) error) {
	if writer, writes := receiver.(*io.Writer); writes {
		*writer = pieces(send)
		return
	}
	f := at(receiver)
	f.Set(reflect.MakeFunc(f.Type(), func(in []reflect.Value) []reflect.Value {
		err := send(in[0].Interface())
		return []reflect.Value{at(&err)}
	}))
}

// pieces is an io.Writer that sends each write as one value of a stream. Unlike a raw body, such a stream can
// still report an error after its first bytes.
type pieces func(any) error

func (p pieces) Write(b []byte) (int, error) {
	if err := p(b); err != nil {
		return 0, err
	}
	return len(b), nil
}
