package record

import (
	"maps"
	"slices"
	"time"

	"drover/internal/crypto/keyring"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// WorkloadTakeOver adds a workload that hosts have from another record. State.Reconstruct makes it.
type WorkloadTakeOver struct {
	Workload  Workload   `json:"workload"`
	Migration *Migration `json:"migration,omitempty"` // that its hosts have yet to finish
	Reason    string     `json:"reason,omitempty"`
}

func (WorkloadTakeOver) kind() Type { return TypeWorkloadTakeOver }

func (t WorkloadTakeOver) subject() string {
	if t.Reason == "" {
		return t.Workload.Name
	}
	return t.Workload.Name + ": " + t.Reason
}

func (t WorkloadTakeOver) apply(s *State, _ meta) error {
	w := t.Workload
	if err := workload.ValidName("service", w.Name); err != nil {
		return err
	}
	if was, ok := s.Workloads[w.Name]; ok {
		return conflict("a service called %s exists already, on %s", w.Name, was.Owner)
	}
	if _, ok := s.Hosts[w.Owner]; !ok && !w.Ended() && t.Migration == nil {
		return unknown("host", w.Owner)
	}
	if t.Migration != nil {
		s.Migrations[t.Migration.ID] = *t.Migration
	}
	s.put(w)
	return nil
}

// PointsKeysLearn adds keys that were unwrapped from a workload's restore points.
type PointsKeysLearn struct {
	Name string         `json:"name"`
	Keys keyring.Secret `json:"keys"`
}

func (PointsKeysLearn) kind() Type        { return TypePointsKeysLearn }
func (k PointsKeysLearn) subject() string { return k.Name }

func (k PointsKeysLearn) apply(s *State, _ meta) error {
	w, ok := s.Workloads[k.Name]
	if !ok {
		return unknown("service", k.Name)
	}
	w.PointsKey = w.PointsKey.With(k.Keys)
	if err := w.PointsKey.Check(); err != nil {
		return err
	}
	s.put(w)
	return nil
}

// Reconstruct derives a workload that the record lacks from the hosts' surveys, as Rebuild would. surveys has every
// host that answers, and off lists the machines that the operator has declared off. It fails if a host that may have
// the newest tree is in neither. The spec is empty if only a restore point has it. s is not changed.
func (s *State) Reconstruct(name string, surveys map[string]workerapi.Survey, off []string, by string, now time.Time) (WorkloadTakeOver, error) {
	scratch := New()
	scratch.Format, scratch.Hosts = s.Format, s.Hosts
	r := &rebuilder{State: scratch, c: meta{index: s.Index, time: now, by: by}, surveys: surveys}
	r.collect()
	moves, err := r.openMoves(off)
	if err != nil {
		return WorkloadTakeOver{}, err
	}
	w := Workload{Name: name, First: 1, Life: Lost, Created: now, Branch: now}
	host, st := r.newestTree(name)
	last, epoch := r.lastTrace(name)
	switch open := moves[name]; {
	case open != nil:
		w.Spec = open.Spec
	case host != "" && st.Epoch >= epoch:
		if err := r.onlyTree(host, st); err != nil {
			return WorkloadTakeOver{}, err
		}
		w.End = st.End
	case last == "" && epoch == 0:
		return WorkloadTakeOver{}, errs.New(errs.NotFound, "no host has a copy or a readable restore point of %s", name).
			WithNext("drover unknown lists what they have")
	default:
		if _, answers := surveys[last]; !answers && last != "" && !slices.Contains(off, last) {
			return WorkloadTakeOver{}, errs.New(errs.Refused, "%s was last on host %s, which is not in this cluster and may still run it", name, last).
				WithNext("let %s join, or switch it off and add --off %[1]s --reason TEXT", last)
		}
		w.Owner, w.Epoch = last, epoch
		for _, h := range slices.Sorted(maps.Keys(r.trees[name])) {
			if left := r.trees[name][h]; r.points[name] == 0 && left.Epoch >= st.Epoch {
				st, w.Spec = left, left.Spec
			}
		}
	}
	r.put(w)
	if err := r.correct(name, moves[name]); err != nil {
		return WorkloadTakeOver{}, err
	}
	out := WorkloadTakeOver{Workload: r.Workloads[name]}
	out.Workload.ByHand = out.Workload.Life == Lost
	if m, ok := r.Migrations[out.Workload.Migration]; ok {
		out.Migration = &m
	}
	return out, nil
}

// onlyTree refuses if another host has a living tree of the same epoch. Nothing says which of the two is right.
func (r *rebuilder) onlyTree(host string, st workload.Status) error {
	for _, other := range slices.Sorted(maps.Keys(r.trees[st.Name])) {
		if twin := r.trees[st.Name][other]; other != host && twin.Epoch == st.Epoch && lives[twin.State] == Started {
			return errs.New(errs.Conflict, "%s and %s both have a copy of %s at %s", host, other, st.Name, st.Epoch).
				WithNext("switch off the host with the wrong one, and name it with --off")
		}
	}
	return nil
}

// lastTrace returns the newest place of a workload that hosts have a trace of: a restore point, a migration that was
// committed, or a fenced tree.
func (r *rebuilder) lastTrace(name string) (host string, epoch migration.Epoch) {
	saw := func(h string, e migration.Epoch) {
		if e > epoch {
			host, epoch = h, e
		}
	}
	for _, h := range slices.Sorted(maps.Keys(r.surveys)) {
		survey := r.surveys[h]
		for _, kept := range survey.Points {
			if kept.Workload == name {
				saw(survey.Sources[name], kept.Epoch)
			}
		}
		for _, p := range survey.Parts {
			if p.Spec.Name == name && p.Verdict == migration.Commit {
				saw(p.Target, p.Epoch+1)
			}
		}
	}
	for _, h := range slices.Sorted(maps.Keys(r.trees[name])) {
		if st := r.trees[name][h]; st.State == workload.Fenced {
			saw(h, st.Epoch)
		}
	}
	return host, epoch
}
