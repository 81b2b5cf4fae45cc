package rpc

import (
	"bufio"
	"context"
	"encoding/json"
	"net/http"

	"drover/internal/errs"
)

// Limits of a whole list. Each of its values is limited by MaxBody.
const (
	maxListBytes  = 1 << 30
	maxListValues = 1 << 20
)

// List gets a JSON array that may be larger than MaxBody, value by value.
func List[T any](ctx context.Context, c *http.Client, path string) ([]T, error) {
	resp, err := do(ctx, c, "GET", path, nil)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body := &bounded{Reader: resp.Body, left: MaxBody}
	dec := json.NewDecoder(body)
	switch first, err := dec.Token(); {
	case err != nil:
		return nil, transport(ctx, err)
	case first == nil:
		return nil, nil
	case first != json.Delim('['):
		return nil, errs.New(errs.Failed, "the answer to %s is not a list", path)
	}
	var each []*T // pointers, because growing a slice of large values is expensive
	for ; dec.More(); body.left = MaxBody {
		if len(each) == maxListValues || dec.InputOffset() > maxListBytes {
			return nil, errs.New(errs.Failed, "the answer to %s has more than %d values or %d bytes", path, maxListValues, maxListBytes)
		}
		each = append(each, new(T))
		if err := dec.Decode(each[len(each)-1]); err != nil {
			return nil, transport(ctx, err)
		}
	}
	if _, err := dec.Token(); err != nil { // a truncated list is an error
		return nil, transport(ctx, err)
	}
	all := make([]T, len(each))
	for i, v := range each {
		all[i] = *v
	}
	return all, nil
}

// HandleList answers pattern with f's list as a JSON array, without holding all of its text in memory.
func HandleList[T any](mux *http.ServeMux, pattern string, f func(r *http.Request) ([]T, error)) {
	mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		var all []T
		_, err := read[None](w, r)
		if err == nil {
			all, err = f(r)
		}
		if err != nil {
			WriteError(w, err)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		out := bufio.NewWriterSize(w, 64<<10) // it keeps its first error, which Encode returns
		enc := json.NewEncoder(out)
		_ = out.WriteByte('[')
		for i := range all {
			if i > 0 {
				_ = out.WriteByte(',')
			}
			if enc.Encode(&all[i]) != nil {
				return
			}
		}
		_ = out.WriteByte(']')
		_ = out.Flush() // fails only if the client hung up
	})
}
