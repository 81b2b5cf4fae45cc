package record

import (
	"cmp"
	"maps"
	"slices"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

// NoteReconstructed is the note of the last transition that a rebuild or a takeover has written for a migration.
// Records have it as a mark, so it must not change.
const NoteReconstructed = "reconstructed from what the hosts had done"

// Reconstructed reports whether a rebuild or a takeover has recorded m. The lost record may have ended its probation,
// and no host can tell: hosts learn that probation is over only when they are told to finish.
func (m Migration) Reconstructed() bool {
	return slices.ContainsFunc(m.Transitions, func(t api.Transition) bool { return t.Note == NoteReconstructed })
}

// move is a migration as its hosts know it.
type move struct {
	workerapi.Part                // what is the same on both
	source, target workerapi.Part // zero if that host has none, or is off
}

func (m *move) heard(v migration.Verdict) bool { return m.source.Verdict == v || m.target.Verdict == v }

func (r *rebuilder) moves() map[migration.ID]*move {
	all := map[migration.ID]*move{}
	for _, host := range slices.Sorted(maps.Keys(r.surveys)) {
		for _, p := range r.surveys[host].Parts {
			m, recorded := cmp.Or(all[p.Migration], &move{Part: p}), r.Migrations[p.Migration]
			m.Source, m.Target = cmp.Or(m.Source, p.Source, recorded.Source), cmp.Or(m.Target, p.Target, recorded.Target)
			if all[p.Migration] = m; p.Role == migration.Source {
				m.source = p
			} else {
				m.target = p
			}
		}
	}
	return all
}

// openMoves returns by workload the migration that hosts have yet to finish.
func (r *rebuilder) openMoves(off []string) (map[string]*move, error) {
	all := slices.SortedFunc(maps.Values(r.moves()), func(a, b *move) int { // the latest first
		return cmp.Or(cmp.Compare(b.Epoch, a.Epoch), cmp.Compare(a.age(), b.age()), cmp.Compare(a.Migration, b.Migration))
	})
	open := map[string]*move{}
	for _, m := range all {
		if !m.source.Open() && !m.target.Open() || r.Migrations[m.Migration].Phase.Final() {
			continue
		}
		if open[m.Spec.Name] != nil || r.overtaken(m) {
			r.note("%s has moved on since migration %s: what a host holds of that stays held", m.Spec.Name, m.Migration)
			continue
		}
		for _, host := range []string{m.Source, m.Target} {
			if _, answers := r.surveys[host]; host != "" && !answers && !slices.Contains(off, host) {
				return nil, errs.New(errs.Refused, "host %s takes part in migration %s of %s, and is not in this record",
					host, m.Migration, m.Spec.Name).WithNext("switch it off, and add --off %s", host)
			}
		}
		open[m.Spec.Name] = m
	}
	return open, nil
}

// age is a sort key for the migrations of one epoch: 0 for the latest, 1 for earlier ones. The earlier ones were all
// aborted, and their source has rolled back.
func (m *move) age() int {
	if m.source.Open() || m.heard(migration.Commit) {
		return 0
	}
	return 1
}

// overtaken reports whether the workload has reached an epoch that the migration cannot have given it.
func (r *rebuilder) overtaken(m *move) bool {
	name := m.Spec.Name
	most := map[string]migration.Epoch{m.Target: m.Epoch + 1, m.Source: m.Epoch + 2}
	if m.heard(migration.Abort) { // an abort does not raise the epoch
		most = nil
	}
	if host, st := r.newestTree(name); st.Epoch > max(m.Epoch, most[host]) || r.points[name] > max(m.Epoch, st.Epoch) {
		return true
	}
	w := r.Workloads[name]
	return w.Migration != m.Migration && w.Epoch > m.Epoch
}

// outcome returns the phase from which the leader can finish a migration. Released means that probation is over.
func (r *rebuilder) outcome(m *move) migration.Phase {
	_, hasSource := r.surveys[m.Source]
	_, hasTarget := r.surveys[m.Target]
	trees := r.trees[m.Spec.Name]
	arrived := trees[m.Target].Epoch > m.Epoch && slices.Contains([]Life{Started, Exited, Lost}, lives[trees[m.Target].State])
	frozen := m.source.Step != workerapi.StepOpen && m.source.Step != workerapi.StepReady
	switch {
	case m.heard(migration.Reclaim), trees[m.Source].Epoch == m.Epoch+2 && lives[trees[m.Source].State] == Started:
		return migration.Reclaimed
	case m.heard(migration.Abort):
		return migration.Aborted
	case m.source.Step == workerapi.StepDone, m.target.Step == workerapi.StepDone, arrived && !m.target.Open(),
		m.target.Step == workerapi.StepReleased && !m.source.Open():
		return migration.Released
	case r.Migrations[m.Migration].ProbationOver: // no host can tell, if both have rebooted or the target is off
		return migration.Released
	case !hasTarget && frozen && r.mayHaveWritten(m): // the target may have changed its files: a person decides
		return migration.Committed
	case !hasTarget && m.heard(migration.Commit):
		return migration.Reclaimed
	case m.heard(migration.Commit), m.target.Step == workerapi.StepHeld && r.setCommitted(m):
		return migration.Committed
	case !hasSource && m.target.Step == workerapi.StepHeld && r.Migrations[m.Migration].Phase == migration.Committed:
		return migration.Committed
	}
	return migration.Aborted // no host that is left has acted on a verdict, and none will hear the old one
}

// mayHaveWritten reports whether going back to the source may lose what the target has written.
func (r *rebuilder) mayHaveWritten(m *move) bool {
	return m.Spec.KeepsFiles() || len(m.Spec.Shared()) > 0 || m.Spec.Traits().DurableAtVerdict
}

// reopen records a migration anew, in the phase that its hosts show.
func (r *rebuilder) reopen(w Workload, m *move) error {
	phase, before := r.outcome(m), r.Migrations[m.Migration]
	w.Owner, w.Epoch, w.Migration, w.Life, w.Before = m.Source, m.Epoch, m.Migration, Started, nil
	w.follows(w.End)
	r.put(w)
	r.Migrations[m.Migration] = Migration{
		ID: m.Migration, Workload: w.Name, Source: m.Source, Target: m.Target, Epoch: m.Epoch, Phase: migration.Admitted,
		SourceBoot: before.SourceBoot, TargetBoot: before.TargetBoot, Options: m.Options, By: r.c.by, Deadline: r.c.time,
		Transitions: []api.Transition{r.c.transition(migration.Admitted, w, "", nil)},
	}
	events := []migration.Event{migration.EvBegin, migration.EvFreeze, migration.EvStaged, migration.EvHeld, migration.EvCommit}
	switch phase {
	case migration.Aborted:
		events = []migration.Event{migration.EvAbort}
	case migration.Reclaimed:
		events = append(events, migration.EvReclaim)
	case migration.Released:
		events = append(events, migration.EvReleased)
	}
	err := Step{
		Migration: m.Migration, From: migration.Admitted, Epoch: m.Epoch, Events: events,
		Note: NoteReconstructed, Reason: "the coordinators' majority was lost",
	}.apply(r.State, r.c)
	if err == nil && phase == migration.Released {
		err = Note{Migration: m.Migration, Phase: phase, ProbationOver: true}.apply(r.State, r.c)
	}
	if err == nil && phase == migration.Reclaimed && len(before.With) > 0 { // for SourceWaits; it has no step left to share
		now := r.Migrations[m.Migration]
		now.With = before.With
		r.Migrations[m.Migration] = now
	}
	r.note("migration %s of %s goes on from %s", m.Migration, w.Name, phase)
	if _, answers := r.surveys[m.Target]; !answers && phase == migration.Reclaimed {
		r.note("%s goes back to %s as it was before the move: what it has written on %s is lost", w.Name, m.Source, m.Target)
	}
	w = r.Workloads[w.Name]
	if _, has := r.trees[w.Name][w.Owner]; !has && phase != migration.Committed {
		r.put(r.lose(w))
	}
	return err
}
