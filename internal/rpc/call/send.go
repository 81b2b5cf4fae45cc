package call

import (
	"context"
	"io"
	"net/http"
	"reflect"

	"drover/internal/rpc"
)

// Send makes the call on the peer that client reaches.
func (c Call[S]) Send(ctx context.Context, client *http.Client) (err error) {
	name, _, receiver := c.split()
	method, target := c.HTTPMethod(), c.Target("")
	if name != nil {
		target = c.Target(at(name).String())
	}
	body, _ := c.body()
	result := at(c.result)
	conn, upgrades := c.result.(*io.ReadWriteCloser)
	writer, writes := receiver.(*io.Writer)
	switch {
	case upgrades:
		*conn, err = rpc.Upgrade(ctx, client, target, body)
		return err
	case writes:
		return rpc.Stream(ctx, client, method, target, body, func(piece []byte) error {
			_, err := (*writer).Write(piece)
			return err
		})
	case receiver != nil:
		f := at(receiver)
		return rpc.StreamOf(ctx, client, method, target, body, f.Type().In(0), func(v reflect.Value) error {
			err, _ := reflect.TypeAssert[error](f.Call([]reflect.Value{v})[0])
			return err
		})
	case c.Stream:
		result.Set(reflect.MakeSlice(result.Type(), 0, 0))
		return rpc.StreamOf(ctx, client, method, target, body, result.Type().Elem(), func(v reflect.Value) error {
			result.Set(reflect.Append(result, v))
			return nil
		})
	case c.List:
		return rpc.List(ctx, client, target, c.result)
	}
	return rpc.Call(ctx, client, method, target, body, c.result)
}
