package api

import (
	"context"
	"io"
	"net/http"

	"drover/internal/rpc"
)

// Logs copies a reply that is not JSON.
func (c client) Logs(ctx context.Context, name string, opts LogOptions, to io.Writer) error {
	return rpc.Copy(ctx, c.http, http.MethodPost, table.Route("Logs").Target(name), opts, to)
}

// serveLogs streams the raw output. An error before the first byte becomes an error reply. After it, breaking the
// connection is the only way to show that the output is incomplete.
func serveLogs(w Calls, name string, rw http.ResponseWriter, r *http.Request) {
	var opts LogOptions
	if err := rpc.Read(rw, r, &opts); err != nil {
		rpc.WriteError(rw, err)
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
