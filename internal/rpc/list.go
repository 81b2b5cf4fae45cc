package rpc

import (
	"bufio"
	"context"
	"encoding/json"
	"net/http"
	"reflect"

	"drover/internal/errs"
)

// Limits of a whole list. Each of its values is limited by MaxBody.
const (
	maxListBytes  = 1 << 30
	maxListValues = 1 << 20
)

// List gets a JSON array that may be larger than MaxBody, value by value, into the slice that out points at.
func List(ctx context.Context, c *http.Client, path string, out any) error {
	resp, err := do(ctx, c, "GET", path, nil)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body := &bounded{Reader: resp.Body, left: MaxBody}
	dec := json.NewDecoder(body)
	switch first, err := dec.Token(); {
	case err != nil:
		return transport(ctx, err)
	case first == nil:
		return nil
	case first != json.Delim('['):
		return errs.New(errs.Failed, "the answer to %s is not a list", path)
	}
	all := reflect.ValueOf(out).Elem()
	var each []reflect.Value // pointers, because growing a slice of large values is expensive
	for ; dec.More(); body.left = MaxBody {
		if len(each) == maxListValues || dec.InputOffset() > maxListBytes {
			return errs.New(errs.Failed, "the answer to %s has more than %d values or %d bytes", path, maxListValues, maxListBytes)
		}
		each = append(each, reflect.New(all.Type().Elem()))
		if err := dec.Decode(each[len(each)-1].Interface()); err != nil {
			return transport(ctx, err)
		}
	}
	if _, err := dec.Token(); err != nil { // a truncated list is an error
		return transport(ctx, err)
	}
	all.Set(reflect.MakeSlice(all.Type(), len(each), len(each)))
	for i, v := range each {
		all.Index(i).Set(v.Elem())
	}
	return nil
}

// ReplyList is Reply for a slice. It does not hold all of the JSON array in memory.
func ReplyList(w http.ResponseWriter, slice any, err error) {
	if err != nil {
		WriteError(w, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	out := bufio.NewWriterSize(w, 64<<10) // it keeps its first error, which Encode returns
	enc := json.NewEncoder(out)
	_ = out.WriteByte('[')
	all := reflect.ValueOf(slice)
	for i := range all.Len() {
		if i > 0 {
			_ = out.WriteByte(',')
		}
		if enc.Encode(all.Index(i).Addr().Interface()) != nil {
			return
		}
	}
	_ = out.WriteByte(']')
	_ = out.Flush() // fails only if the client hung up
}
