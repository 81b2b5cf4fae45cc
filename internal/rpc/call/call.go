package call

import (
	"context"
	"io"
	"reflect"
	"strconv"
	"strings"

	"drover/internal/rpc"
)

// Call is one call with its arguments.
type Call[S any] struct {
	*Route[S]
	Args   []any // pointers to the arguments after ctx
	result any   // a pointer to the result, which is an rpc.None if the method returns only an error
}

// Doer carries out a call, by its method On or Send.
type Doer[S any] func(context.Context, Call[S]) error

// Proxy is what the generated implementation of S consists of.
type Proxy[S any] struct {
	rpc.Seal
	Table Table[S]
	Do    Doer[S]
}

// Get passes a call of the named method to the proxy's Doer, and returns its result.
func Get[T, S any](ctx context.Context, p Proxy[S], name string, args ...any) (T, error) {
	var result T
	err := p.Do(ctx, Call[S]{p.Table.Route(name), args, &result})
	return result, err
}

// Do is Get for a method that returns only an error.
func Do[S any](ctx context.Context, p Proxy[S], name string, args ...any) error {
	_, err := Get[rpc.None](ctx, p, name, args...)
	return err
}

// On makes the call on an implementation.
func (c Call[S]) On(ctx context.Context, server S) error {
	in := []reflect.Value{at(&server), at(&ctx)}
	for _, arg := range c.Args {
		in = append(in, at(arg))
	}
	out := reflect.ValueOf(c.Method).Call(in)
	if len(out) == 2 {
		at(c.result).Set(out[0])
	}
	err, _ := reflect.TypeAssert[error](out[len(out)-1])
	return err
}

// Field returns a pointer to the argument that is the body's field with that name, or nil.
func (c Call[S]) Field(name string) any {
	_, args, _ := c.split()
	for _, field := range c.Fields {
		switch {
		case strings.HasSuffix(field, noArgument):
		case nameOf(field) == name:
			return args[0]
		default:
			args = args[1:]
		}
	}
	return nil
}

// nameOf returns a JSON tag without its options.
func nameOf(tag string) string {
	name, _, _ := strings.Cut(tag, ",")
	return name
}

// noArgument ends the tag of a field that is always 0.
const noArgument = "=0"

// split returns the pointers to the argument in the target, to those in the body, and to the one that receives a stream.
// The first and the last may be nil.
func (c Call[S]) split() (name any, body []any, receiver any) {
	body = c.Args
	if c.hasName() {
		name, body = body[0], body[1:]
	}
	if len(body) > 0 {
		last := body[len(body)-1]
		if _, writes := last.(*io.Writer); writes || at(last).Kind() == reflect.Func {
			receiver, body = last, body[:len(body)-1]
		}
	}
	return name, body, receiver
}

// body returns a pointer to the request's body, or nil if it has none. For a route with Fields, that is a new struct with
// copies of the arguments, and unpack copies them back.
func (c Call[S]) body() (body any, unpack func()) {
	_, args, _ := c.split()
	switch {
	case c.Fields == nil && len(args) == 0:
		return nil, func() {}
	case c.Fields == nil:
		return args[0], func() {}
	}
	fields := make([]reflect.StructField, len(c.Fields))
	values := make([]reflect.Value, len(c.Fields))
	for i, field := range c.Fields {
		tag, isZero := strings.CutSuffix(field, noArgument)
		if isZero {
			values[i] = at(new(0))
		} else {
			values[i] = at(c.Field(nameOf(tag)))
		}
		fields[i] = reflect.StructField{Name: "F" + strconv.Itoa(i), Type: values[i].Type(), Tag: reflect.StructTag(`json:"` + tag + `"`)}
	}
	packed := reflect.New(reflect.StructOf(fields))
	for i, value := range values {
		packed.Elem().Field(i).Set(value)
	}
	return packed.Interface(), func() {
		for i, value := range values {
			value.Set(packed.Elem().Field(i))
		}
	}
}

// at returns the variable that a pointer points at.
func at(pointer any) reflect.Value { return reflect.ValueOf(pointer).Elem() }
