package year

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	drover "drover/client"
	"drover/coordinator/api"
	stored "drover/coordinator/record"
	"drover/internal/model/migration"
	"drover/testenv/internal/fixture"
	"drover/testenv/year/script"
)

// record is what drover has told the operator. It aims the steps and names the losses that drover has owned up to, and
// proves nothing else. It is safe for concurrent use.
type record struct {
	mu        sync.Mutex
	asked     time.Time               // when the look began that last has the newest of
	last      map[string]api.Workload // also of those that are gone
	rollbacks map[string]rollback
	settled   time.Time // when the round before has ended; only settling uses it
}

// rollback is a time whose writes to a workload drover has given up.
type rollback struct {
	workload, kind string
	from, to       time.Time
	lostOn         string // the host of a recovered workload
	onlyMemory     bool   // it may not cost a write that was synced to a volume
}

func newRecord() *record {
	return &record{last: map[string]api.Workload{}, rollbacks: map[string]rollback{}}
}

// look returns the workloads, or nil if the cluster does not answer.
func (w *world) look() map[string]api.Workload {
	var list []api.Workload
	asked := time.Now()
	if !read(w, &list, (*drover.Client).Workloads) {
		return nil
	}
	all := map[string]api.Workload{}
	for _, one := range list {
		all[one.Name] = one
		for r := one.Recovery; r != nil; r = r.Before {
			back := rollback{workload: one.Name, kind: "a recovery", from: r.Point, to: r.Time, lostOn: r.From}
			if r.Failed {
				back.to = back.from
			}
			w.record.gaveUp(fmt.Sprint(one.Name, r.Time.UnixNano()), back)
		}
	}
	w.record.mu.Lock()
	defer w.record.mu.Unlock()
	if asked.After(w.record.asked) {
		w.record.asked = asked
		maps.Copy(w.record.last, all)
	}
	return all
}

// lookAtMigrations notes each probation that ended with RECLAIM: the source goes on from its freeze.
func (w *world) lookAtMigrations() bool {
	var all []api.Migration
	ok := read(w, &all, fixture.Of((*drover.Client).Migrations, ""))
	for _, m := range all {
		back := rollback{workload: m.Workload, kind: "a reclaimed move", onlyMemory: true}
		if slices.ContainsFunc(all, func(other api.Migration) bool {
			return (other.ID == m.ID || slices.Contains(m.With, other.ID)) && slices.ContainsFunc(other.Transitions, isVouchedReclaim)
		}) {
			back.kind, back.onlyMemory = "a move that was reclaimed on somebody's word", false
		}
		for _, t := range m.Transitions {
			switch t.Phase {
			case migration.Committed:
				back.from = t.Time
			case migration.Reclaimed:
				back.to = t.Time
				// A rebuilt record lacks the time of COMMIT. It may give up writes only on a person's or a host's word.
				if isVouchedReclaim(t) && (stored.Migration{Transitions: m.Transitions}).Reconstructed() {
					back.from = w.record.settled
				}
				if back.from.Before(back.to) {
					w.record.gaveUp(string(m.ID), back)
				}
			}
		}
	}
	return ok
}

// isVouchedReclaim reports whether a person has decided on a RECLAIM, or may have before the record was lost.
func isVouchedReclaim(t api.Transition) bool {
	return t.Phase == migration.Reclaimed && (strings.HasPrefix(t.Note, "on the word of ") || t.Note == stored.NoteReconstructed)
}

func (r *record) gaveUp(id string, back rollback) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.rollbacks[id] = back
}

// countMoves counts the moves that the cluster still reports on by their verdicts, and those that have carried tasks.
func (w *world) countMoves() {
	var all []api.Migration
	read(w, &all, fixture.Of((*drover.Client).Migrations, ""))
	for _, m := range all {
		w.trace.count(fmt.Sprintf("moves with the verdict %s", m.Verdict), 1)
		if p := m.Progress; p.CarriedThreads > 0 && p.CarriedProcesses > 0 {
			w.trace.count("moves that are known to have carried threads and forks", 1)
		}
	}
}

// excuse returns the rollback that a lost write falls into, if there is one.
func (r *record) excuse(d definition, n note) rollback {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, back := range r.rollbacks {
		if back.onlyMemory && !d.volatile {
			continue
		}
		if back.workload == cmp.Or(d.keeper, d.name) && back.from.Before(back.to) && n.acknowledged.After(back.from) && n.sent.Before(back.to) {
			return back
		}
	}
	return rollback{}
}

// wentBack reports whether a workload was rolled back in this round.
func (r *record) wentBack(workload string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, back := range r.rollbacks {
		if back.workload == workload && back.to.After(r.settled) {
			return true
		}
	}
	return false
}

// wasRecovered reports whether a workload was recovered in this round.
func (r *record) wasRecovered(name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, back := range r.rollbacks {
		if back.workload == name && back.lostOn != "" && back.to.After(r.settled) {
			return true
		}
	}
	return false
}

func (r *record) workload(name string) api.Workload {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.last[name]
}

// host returns the host that an argument such as @db stands for; see script.Step. Any other argument stays.
func (r *record) host(arg string) string {
	name := strings.TrimLeft(arg, "@~%")
	if name == arg {
		return arg
	}
	w := r.workload(name)
	if arg[0] == '%' && w.Newest != nil && len(w.Newest.Hosts) > 0 {
		return w.Newest.Hosts[0]
	}
	owner := max(slices.Index(script.Workers, w.Owner), 0)
	return script.Workers[(owner+strings.Count(arg, "~")+strings.Count(arg, "%"))%len(script.Workers)]
}
