package services

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/singleflight"

	"drover/coordinator/api"
	"drover/coordinator/fleet"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/protocol"
	workerapi "drover/worker/api"
)

// The files local*.go are the leader's side of the hosts' local state: what a host has beyond a fresh installation.
//
// Each worker keeps its own inventory. The leader adds what one host cannot know: whether another host has the same. It
// remembers none of that, and asks the hosts whenever a removal depends on it. A host that does not answer has nothing.
//
// An operator's decisions are in the record. A worker stores a copy, so that it can take restore points without a leader,
// and reports its sum in each heartbeat. The leader sends the decisions again whenever that sum differs.
//
// Start with Inventories, then local_compare.go and local_decisions.go.

const (
	listWithin        = 30 * time.Minute // a host may have to read all its files for their sums
	inventoriesAtOnce = 8
	// summaryLasts limits the work that viewers can cause on the hosts.
	summaryLasts = time.Minute
)

// Inventories is a leader's view of the hosts' local state.
type Inventories struct {
	node  *node.Node
	fleet *fleet.Fleet

	sending sync.Map // by host, a channel that is full while decisions are sent there
	resends node.Claims

	summing   singleflight.Group
	summaries sync.Map // a keptSummary by host
}

// keptSummary is valid while the record has that index, and for summaryLasts.
type keptSummary struct {
	api.LocalSummary
	index uint64
}

// NewInventories returns the Inventories for a new leadership term.
func NewInventories(n *node.Node, f *fleet.Fleet) *Inventories {
	return &Inventories{node: n, fleet: f}
}

// Local asks a host for its local state, and the others whether they have the same.
func (v *Inventories) Local(ctx context.Context, host string) (api.Local, error) {
	began := time.Now()
	if err := v.sendIfDue(ctx, host); err != nil {
		return api.Local{}, err
	}
	own, err := v.ask(ctx, host, workerapi.LocalQuery{})
	if err != nil {
		return api.Local{}, err
	}
	var items []api.LocalItem
	var running, others []string
	var index uint64
	v.node.Read(func(s *record.State) {
		items = decided(own, s.Hosts[host].Decisions)
		running = runningOn(s, host)
		others = likeliestFirst(s, host)
		index = s.Index
	})
	silent := v.findCopies(ctx, items, others)
	if err := ctx.Err(); err != nil {
		return api.Local{}, err
	}
	out := conclude(host, items, running)
	out.Time = began.UTC()
	out.Silent = silent
	v.summaries.Store(host, keptSummary{out.LocalSummary, index})
	return out, nil
}

// LocalSummary returns the counts of Local. The hosts go on with their answers if the caller gives up, so that the next
// call finds them.
func (v *Inventories) LocalSummary(ctx context.Context, host string) (api.LocalSummary, error) {
	if _, err := v.fleet.Awake(host); err != nil {
		return api.LocalSummary{}, err
	}
	var index uint64
	v.node.Read(func(s *record.State) { index = s.Index })
	if found, ok := v.summaries.Load(host); ok {
		if kept := found.(keptSummary); kept.index == index && time.Since(kept.Time) < summaryLasts {
			return kept.LocalSummary, nil
		}
	}
	select {
	case <-ctx.Done():
		return api.LocalSummary{}, ctx.Err()
	case done := <-v.summing.DoChan(host, func() (any, error) { return v.Local(v.fleet.Lead, host) }):
		if done.Err != nil { // its text may name a file
			return api.LocalSummary{}, errs.New(errs.KindOf(done.Err), "host %s has not listed its local state", host).
				WithNext("drover list local %s says why", host)
		}
		return done.Val.(api.Local).LocalSummary, nil
	}
}

// RefuseOnlyCopies returns an error unless all that a host has exists elsewhere, or was decided to stay.
func (v *Inventories) RefuseOnlyCopies(ctx context.Context, host string) (api.LocalSummary, error) {
	local, err := v.Local(ctx, host)
	if err != nil {
		return api.LocalSummary{}, errs.New(errs.KindOf(err), "host %s may have the only copy of something: %w", host, err)
	}
	var names []string
	for _, item := range local.Items {
		if item.OnlyHere {
			names = append(names, describe(item))
		}
	}
	if len(names) == 0 {
		return local.LocalSummary, nil
	}
	text := fmt.Sprintf("host %s has the only copy of %s", host, errs.List(names))
	if len(local.Silent) > 0 {
		text += fmt.Sprintf(" (no answer from %s)", node.Listed(local.Silent))
	}
	return api.LocalSummary{}, errs.New(errs.Conflict, "%s", text).WithCode(errs.OnlyCopy).
		WithNext("drover list local %s has the details; copy what you need, and give up the rest: drover decide %[1]s --stay PATH", host)
}

func describe(item api.LocalItem) string {
	if item.Kind == workerapi.LocalFile {
		return node.Short(workload.ShellWord(item.Name))
	}
	return node.Short(string(item.Kind) + " " + workload.ShellWord(item.Name))
}

// worker returns the worker of a host that answers and keeps an inventory.
func (v *Inventories) worker(ctx context.Context, host string) (workerapi.Calls, error) {
	w, err := v.fleet.Awake(host)
	if err != nil {
		return nil, err
	}
	facts, err := v.fleet.Facts(ctx, host)
	if err != nil {
		return nil, err
	}
	if facts.Format <= protocol.Previous {
		return nil, errs.New(errs.Conflict, "host %s runs an older release of drover, which keeps no inventory", host).
			WithNext("upgrade drover on %s", host)
	}
	return w, nil
}

func (v *Inventories) ask(ctx context.Context, host string, q workerapi.LocalQuery) ([]workerapi.LocalItem, error) {
	w, err := v.worker(ctx, host)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, listWithin)
	defer cancel()
	state, err := w.LocalState(ctx, q)
	return state.Items, errs.Wrap(err, "ask host %s for its local state", host)
}

// findCopies sets Elsewhere of the items. It asks no more hosts than it takes, and returns those that did not answer.
func (v *Inventories) findCopies(ctx context.Context, items []api.LocalItem, others []string) (silent []string) {
	for hosts := range slices.Chunk(others, inventoriesAtOnce) {
		queries := queriesFor(items)
		if len(queries) == 0 {
			break
		}
		answers := make([][]workerapi.LocalItem, len(hosts))
		failed := make([]bool, len(hosts))
		var asking errgroup.Group
		for i, host := range hosts {
			asking.Go(func() error {
				for _, q := range queries {
					has, err := v.ask(ctx, host, q)
					if err != nil {
						failed[i] = true
						return err
					}
					answers[i] = append(answers[i], has...)
				}
				return nil
			})
		}
		if err := asking.Wait(); err != nil {
			v.node.Log.Info("a host did not say which copies it has", "error", err)
		}
		for i, host := range hosts {
			if failed[i] {
				silent = append(silent, host)
				continue
			}
			other, _ := v.node.Host(host) // one that was removed meanwhile has no name, and so no copies
			noteCopies(items, other.Name, decided(answers[i], other.Decisions))
		}
	}
	slices.Sort(silent)
	return silent
}

// runningOn returns the workloads that a drain would take from a host.
func runningOn(s *record.State, host string) (names []string) {
	for _, name := range s.Owned(host) {
		if s.Workloads[name].Active() {
			names = append(names, name)
		}
	}
	return names
}

// likeliestFirst returns the other hosts, beginning with those to which a host was drained.
func likeliestFirst(s *record.State, host string) []string {
	isTarget := map[string]bool{}
	for _, w := range s.Workloads {
		if slices.Contains(w.Drained, host) {
			isTarget[w.Owner] = true
		}
	}
	var targets, rest []string
	for _, h := range node.Sorted(s.Hosts) {
		switch {
		case h.Name == host:
		case isTarget[h.Name]:
			targets = append(targets, h.Name)
		default:
			rest = append(rest, h.Name)
		}
	}
	return append(targets, rest...)
}
