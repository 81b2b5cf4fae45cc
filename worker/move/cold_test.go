package move_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"drover/internal/model/migration"
	workerapi "drover/worker/api"
	"drover/worker/files/volumes"
	"drover/worker/tree"
)

// coldSteps records what a cold move does to the program, on both hosts.
type coldSteps struct {
	mu   sync.Mutex
	done []string
}

func (c *coldSteps) add(step string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.done = append(c.done, step)
	return nil
}

func (c *coldSteps) list() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return strings.Join(c.done, " ")
}

// coldHost adds cold moves to a model host. Live moves pass through unchanged.
type coldHost struct {
	tree.Host
	steps *coldSteps
}

func (h coldHost) AcquireCold(ctx context.Context, name string, epoch migration.Epoch, id migration.ID) (tree.SourceTree, error) {
	source, err := h.Acquire(ctx, name, epoch, id)
	return coldTree{source, h.steps}, err
}

func (h coldHost) Reserve(ctx context.Context, inv workerapi.Inventory, epoch migration.Epoch, id migration.ID, common *volumes.Common) (tree.Reservation, error) {
	r, err := h.Host.Reserve(ctx, inv, epoch, id, common)
	if inv.Cold {
		r = coldReservation{r, h.steps}
	}
	return r, err
}

func (h coldHost) Find(ctx context.Context, id migration.ID) (tree.SourceTree, tree.Reservation, error) {
	source, r, err := h.Host.Find(ctx, id)
	switch {
	case err != nil || h.steps.list() == "":
		return source, r, err
	case source != nil:
		return coldTree{source, h.steps}, nil, nil
	}
	return nil, coldReservation{r, h.steps}, nil
}

type coldTree struct {
	tree.SourceTree
	steps *coldSteps
}

func (c coldTree) Program() tree.SourceProgram               { return c }
func (c coldTree) Stop(context.Context, time.Duration) error { return c.steps.add("stop") }

func (c coldTree) Resume(ctx context.Context, epoch migration.Epoch) error {
	return errors.Join(c.steps.add("resume"), c.Return(ctx, epoch))
}

type coldReservation struct {
	tree.Reservation
	steps *coldSteps
}

func (c coldReservation) Program() tree.TargetProgram                { return c }
func (c coldReservation) Settle(context.Context) error               { return c.steps.add("settle") }
func (c coldReservation) Start(context.Context, bool) error          { return c.steps.add("start") }
func (c coldReservation) Probe(context.Context, time.Duration) error { return c.steps.add("probe") }
func (c coldReservation) Serve(context.Context) error                { return c.steps.add("serve") }

func (c coldReservation) Accept(context.Context, int, migration.Epoch, bool) error {
	return c.steps.add("accept")
}

func TestAColdMoveFollowsItsVerdictWithoutTheEngine(t *testing.T) {
	for verdict, want := range map[migration.Verdict]string{
		migration.Commit: "stop settle start probe accept serve",
		migration.Abort:  "stop settle resume",
	} {
		for _, restarted := range []string{"none", "alpha", "beta"} {
			t.Run(string(verdict)+" after a restart of "+restarted, func(t *testing.T) {
				p := newPair(t)
				p.opts.Mode = migration.Cold
				p.upTo(migration.Held)
				p.restart(restarted)
				if st := p.decide(p.target, verdict); st.Filling != nil {
					t.Errorf("the target still lacks something: %+v", st.Filling)
				}
				if p.decide(p.source, verdict); verdict == migration.Commit {
					p.confirm(p.source)
					p.confirm(p.target)
				}
				if got := p.cold.list(); got != want {
					t.Errorf("steps %q, want %q", got, want)
				}
				if p.alpha.Busy(name) || !strings.HasSuffix(p.beta.Files(name)["stdout"], ".") {
					t.Errorf("the source is busy: %t; the target's files: %q", p.alpha.Busy(name), p.beta.Files(name))
				}
				for _, step := range []string{"alpha:track", "alpha:dump", "beta:fills", "beta:restore"} {
					if slices.Contains(p.world.Steps(), step) {
						t.Errorf("a cold move has done %s", step)
					}
				}
			})
		}
	}
}
