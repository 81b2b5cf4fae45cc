package members

import (
	"context"
	"net/http"
	"sync"
	"time"

	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/generation"
	"drover/internal/rpc"
	"drover/internal/wait"
	"drover/transfer/link"
)

// ReplacedPath is the route on which a coordinator receives a replacement.
const ReplacedPath = "/v1/replaced"

// replacement tells a coordinator that a cluster rebuild has replaced it with coordinators of a newer generation.
type replacement struct {
	Generation uint64 `json:"generation"`
}

const (
	// A replaced coordinator that comes back must be stopped before it lets the shortest lease run out.
	seekReplacedEvery = 500 * time.Millisecond
	seekReplacedFor   = 90 * 24 * time.Hour
)

// ServeReplaced has this coordinator stop for good if the caller's generation is newer.
func (mb *Members) ServeReplaced(w http.ResponseWriter, r *http.Request, caller pki.Principal) {
	mux, stop := http.NewServeMux(), false
	rpc.Handle(mux, "POST "+ReplacedPath, func(_ *http.Request, in replacement) (none rpc.None, err error) {
		if caller.Role != pki.RoleCoordinator {
			return none, errs.New(errs.Forbidden, "%s may not replace a coordinator", caller)
		}
		// A coordinator without a log has just joined the new generation under a replaced one's name, and must not stop.
		if stop = mb.node.HasLog() && mb.node.Generation() < in.Generation; stop {
			err = generation.Save(mb.cfg.ReplacedFile, in.Generation)
		}
		return none, err
	})
	mux.ServeHTTP(w, r)
	if stop {
		select {
		case mb.replaced <- struct{}{}:
		default:
		}
	}
}

// AwaitReplaced blocks until ctx is done, or returns an error when a rebuild has replaced this coordinator.
func (mb *Members) AwaitReplaced(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case <-mb.replaced:
		return errs.New(errs.Refused, "drover cluster rebuild has replaced coordinator %s", mb.node.Name)
	}
}

// TellReplaced tells a coordinator that coordinators of a newer generation have taken its place.
func TellReplaced(ctx context.Context, pool *link.Pool, m record.Member, generation uint64) error {
	ctx, cancel := context.WithTimeout(ctx, node.AskWithin)
	defer cancel()
	client := pool.HTTP(m.Address, pki.Coordinator(m.Name).String())
	return rpc.Call(ctx, client, "POST", ReplacedPath, replacement{generation}, nil)
}

// stopReplaced stops the coordinators that a rebuild has replaced, should their machines come back.
func (mb *Members) stopReplaced(ctx context.Context) {
	var rebuilt *record.Rebuilt
	if mb.node.Read(func(s *record.State) { rebuilt = s.Rebuilt }); rebuilt == nil {
		return
	}
	ctx, cancel := context.WithDeadline(ctx, rebuilt.Time.Add(seekReplacedFor))
	defer cancel()
	var all sync.WaitGroup
	for _, m := range rebuilt.Replaced {
		all.Go(func() {
			for ctx.Err() == nil {
				rejoined := false
				mb.node.Read(func(s *record.State) { rejoined = s.Members[m.Name].Address == m.Address })
				if rejoined || mb.node.TakesConnections(ctx, m.Address) && TellReplaced(ctx, mb.node.Pool, m, rebuilt.Generation) == nil {
					return
				}
				wait.Sleep(ctx, seekReplacedEvery)
			}
		})
	}
	all.Wait()
}
