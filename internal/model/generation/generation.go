// Package generation keeps a worker from obeying coordinators that `drover cluster rebuild` has replaced.
//
// Each rebuild begins a generation with a higher number; a new cluster's is 0. Coordinators put theirs on every request
// to a worker and on every answer. A worker's Gate remembers the highest and refuses all that are lower.
package generation

import (
	"context"
	"errors"
	"io/fs"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/rpc"
	"drover/internal/wait"
)

const header = "Drover-Generation"

// Stamp adds a generation to a request or a reply.
func Stamp(h http.Header, n uint64) {
	if n > 0 {
		h.Set(header, strconv.FormatUint(n, 10))
	}
}

func of(h http.Header) uint64 {
	n, err := strconv.ParseUint(h.Get(header), 10, 64)
	if err != nil {
		return 0
	}
	return n
}

type transport func(*http.Request) (*http.Response, error)

func (t transport) RoundTrip(r *http.Request) (*http.Response, error) { return t(r) }

// Stamped returns a client that adds a generation to its requests.
func Stamped(c *http.Client, n uint64) *http.Client {
	if n == 0 {
		return c
	}
	return &http.Client{CheckRedirect: c.CheckRedirect, Transport: transport(func(r *http.Request) (*http.Response, error) {
		r = r.Clone(r.Context())
		Stamp(r.Header, n)
		return c.Transport.RoundTrip(r)
	})}
}

// Load returns the generation in a file, 0 if there is no file.
func Load(file string) (n uint64, err error) {
	b, err := os.ReadFile(file)
	if err == nil {
		n, err = strconv.ParseUint(strings.TrimSpace(string(b)), 10, 64)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, errs.New(errs.Failed, "read the coordinators' generation from %s: %w", file, err)
	}
	return n, nil
}

// Save writes a generation to a file, durably.
func Save(file string, n uint64) error {
	err := durable.Replace(file, []byte(strconv.FormatUint(n, 10)+"\n"))
	return errs.WrapAs(errs.Failed, err, "store the coordinators' generation")
}

// Gate admits the coordinators of the newest generation.
type Gate struct {
	file string

	mu     sync.Mutex
	newest uint64
	calls  map[*call]bool // being served
}

type call struct {
	generation uint64
	cancel     context.CancelFunc
	done       chan struct{}
}

// Open returns a gate that keeps its generation in a file.
func Open(file string) (*Gate, error) {
	n, err := Load(file)
	return &Gate{file: file, newest: n, calls: map[*call]bool{}}, err
}

// Newest returns the highest generation so far.
func (g *Gate) Newest() uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.newest
}

// admit refuses an older generation and adopts a newer one. It registers c, unless c is nil.
func (g *Gate) admit(n uint64, c *call) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if n < g.newest {
		return errs.New(errs.Unavailable, "drover cluster rebuild has replaced this coordinator: its generation is %d, "+
			"the host's is %d", n, g.newest).
			WithNext("stop the coordinator; if the host has joined another cluster, remove %s and restart its worker", g.file)
	}
	if n > g.newest {
		if err := Save(g.file, n); err != nil {
			return err
		}
		g.newest = n
	}
	if c != nil {
		g.calls[c] = true
	}
	return nil
}

// Raise adopts a generation, cancels the calls of older ones and waits until they have ended.
func (g *Gate) Raise(ctx context.Context, n uint64) error {
	if err := g.admit(n, nil); err != nil {
		return err
	}
	var older []*call
	g.mu.Lock()
	for c := range g.calls {
		if c.generation < n {
			c.cancel()
			older = append(older, c)
		}
	}
	g.mu.Unlock()
	for _, c := range older {
		if err := wait.On(ctx, c.done); err != nil {
			return err
		}
	}
	return nil
}

// Handler refuses the requests of older generations, and passes the others to next.
func (g *Gate) Handler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		c := &call{of(r.Header), cancel, make(chan struct{})}
		if err := g.admit(c.generation, c); err != nil {
			rpc.WriteError(w, err)
			return
		}
		defer func() {
			g.mu.Lock()
			defer g.mu.Unlock()
			delete(g.calls, c)
			close(c.done)
		}()
		next.ServeHTTP(w, r.WithContext(ctx))
	})
}

// Client returns a client that turns a reply from an older generation into errs.Unavailable.
func (g *Gate) Client(c *http.Client) *http.Client {
	return &http.Client{CheckRedirect: c.CheckRedirect, Transport: transport(func(r *http.Request) (*http.Response, error) {
		resp, err := c.Transport.RoundTrip(r)
		if err != nil {
			return nil, err
		}
		if err := g.admit(of(resp.Header), nil); err != nil {
			resp.Body.Close()
			return nil, err
		}
		return resp, nil
	})}
}
