package api

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/rpc"
	"drover/internal/rpc/call"
)

// copyLogs declares both ends of Calls.Logs, whose reply is not JSON.
func copyLogs(r call.Row[Calls]) func(context.Context, *http.Client, string, LogOptions, io.Writer) error {
	r.Add(func(mux *http.ServeMux, pattern string, w Calls) {
		mux.HandleFunc(pattern, func(rw http.ResponseWriter, req *http.Request) { serveLogs(rw, req, w) })
	})
	return func(ctx context.Context, c *http.Client, name string, opts LogOptions, to io.Writer) error {
		return rpc.Copy(ctx, c, r.Method(), r.Target(name), opts, to)
	}
}

// serveLogs streams the raw output. An error before the first byte becomes an error reply. After it, breaking the
// connection is the only way to show that the output is incomplete.
func serveLogs(rw http.ResponseWriter, r *http.Request, w Worker) {
	name := r.PathValue("name")
	if err := workload.ValidName("service", name); err != nil {
		rpc.WriteError(rw, err)
		return
	}
	var opts LogOptions
	dec := json.NewDecoder(http.MaxBytesReader(rw, r.Body, rpc.MaxBody))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&opts); err != nil && !errors.Is(err, io.EOF) {
		rpc.WriteError(rw, errs.New(errs.Invalid, "request for the output of %s: %w", name, err))
		return
	}
	out := &flushed{w: rw}
	if err := w.Logs(r.Context(), name, opts, out); err != nil {
		if !out.begun {
			rpc.WriteError(rw, err)
			return
		}
		panic(http.ErrAbortHandler) //nolint:forbidigo // net/http's way to cut an answer off, so that the client sees it is incomplete
	}
}

// flushed flushes after every write, for clients that follow the output.
type flushed struct {
	w     http.ResponseWriter
	begun bool
}

func (f *flushed) Write(p []byte) (int, error) {
	f.begun = true
	n, err := f.w.Write(p)
	if err != nil {
		return n, err
	}
	return n, http.NewResponseController(f.w).Flush()
}
