package coordinator

import (
	"context"
	"net/http"
	"path/filepath"
	"sync"
	"time"

	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/generation"
	"drover/internal/pki"
	"drover/internal/rpc"
	"drover/internal/wait"
	"drover/transfer/link"
)

// replacedPath is the route on which a coordinator receives a replacement.
const replacedPath = "/v1/replaced"

// replacement tells a coordinator that those of a newer generation have taken its place.
type replacement struct {
	Generation uint64 `json:"generation"`
}

const (
	// A replaced coordinator that comes back must be stopped before it lets the shortest lease run out.
	seekReplacedEvery = 500 * time.Millisecond
	seekReplacedFor   = 90 * 24 * time.Hour
)

func (cfg Config) replacedFile() string { return filepath.Join(cfg.DataDir, "replaced") }

// notReplaced refuses to use the record of a coordinator that a rebuild has replaced.
func (cfg Config) notReplaced() error {
	n, err := generation.Load(cfg.replacedFile())
	if err != nil || n == 0 {
		return err
	}
	return errs.New(errs.Refused, "drover cluster rebuild has replaced coordinator %s", cfg.Name).
		WithNext("remove %s, and join again with a new token", cfg.DataDir)
}

// generation returns the record's generation.
func (c *Coordinator) generation() uint64 { return c.node.Generation() }

// serveReplaced has this coordinator stop for good if the caller's generation is newer.
func (c *Coordinator) serveReplaced(w http.ResponseWriter, r *http.Request, caller pki.Principal) {
	mux, stop := http.NewServeMux(), false
	rpc.Handle(mux, "POST "+replacedPath, func(_ *http.Request, in replacement) (none rpc.None, err error) {
		if caller.Role != pki.RoleCoordinator {
			return none, errs.New(errs.Forbidden, "%s may not replace a coordinator", caller)
		}
		// Without a log it has joined the new generation just now, under the name of a replaced one.
		if stop = c.node.HasLog() && c.generation() < in.Generation; stop {
			err = generation.Save(c.cfg.replacedFile(), in.Generation)
		}
		return none, err
	})
	mux.ServeHTTP(w, r)
	if stop {
		select {
		case c.replaced <- struct{}{}:
		default:
		}
	}
}

// awaitReplaced fails once this coordinator has been replaced.
func (c *Coordinator) awaitReplaced(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case <-c.replaced:
		return errs.New(errs.Refused, "drover cluster rebuild has replaced coordinator %s", c.cfg.Name)
	}
}

func tellReplaced(ctx context.Context, pool *link.Pool, m record.Member, generation uint64) error {
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	client := pool.HTTP(m.Address, pki.Coordinator(m.Name).String())
	return rpc.Call(ctx, client, "POST", replacedPath, replacement{generation}, nil)
}

// stopReplaced stops the coordinators that a rebuild has replaced, should their machines come back.
func (c *Coordinator) stopReplaced(ctx context.Context, _ *lead) {
	var rebuilt *record.Rebuilt
	if c.node.Read(func(s *record.State) { rebuilt = s.Rebuilt }); rebuilt == nil {
		return
	}
	ctx, cancel := context.WithDeadline(ctx, rebuilt.Time.Add(seekReplacedFor))
	defer cancel()
	var all sync.WaitGroup
	for _, m := range rebuilt.Replaced {
		all.Go(func() {
			for ctx.Err() == nil {
				rejoined := false
				c.node.Read(func(s *record.State) { rejoined = s.Members[m.Name].Address == m.Address })
				if rejoined || c.takesConnections(ctx, m.Address) && tellReplaced(ctx, c.pool, m, rebuilt.Generation) == nil {
					return
				}
				wait.Sleep(ctx, seekReplacedEvery)
			}
		})
	}
	all.Wait()
}
