package record

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/internal/protocol"
	"drover/internal/schedule"
	workerapi "drover/worker/api"
)

// The lost majority may have kept running for a long time. A rebuilt record skips more indexes and epochs than that
// majority can have used.
const (
	skippedIndexes = 1 << 32
	skippedEpochs  = 100_000
)

// TypeRebuild appears only in the audit trail, because a rebuild is not a command in the log.
const TypeRebuild Type = "rebuild"

// Rebuilt describes the last rebuild, in which one coordinator replaced all others.
type Rebuilt struct {
	Generation uint64    `json:"generation"` // see internal/model/generation
	Time       time.Time `json:"time"`
	By         string    `json:"by"`
	Reason     string    `json:"reason"`
	Off        []string  `json:"off"`      // machines that By vouched for
	Replaced   []Member  `json:"replaced"` // the other coordinators
	// Unclaimed names the workloads that the lost record had and this one lacks, because no host had their newest trees.
	// Their data on the hosts must not be mistaken for the leftovers of removed workloads. The list is sorted, and
	// replaced, not changed.
	Unclaimed []string `json:"unclaimed,omitempty"`
}

// Generation returns the coordinators' generation.
func (s *State) Generation() uint64 {
	if s.Rebuilt == nil {
		return 0
	}
	return s.Rebuilt.Generation
}

// rebuilder corrects a record to match the hosts' surveys, in which they report their trees, moves and restore points.
type rebuilder struct {
	*State
	c       meta
	surveys map[string]workerapi.Survey
	trees   map[string]map[string]workload.Status // by workload and host, with the epoch of treeEpoch
	points  map[string]migration.Epoch            // by workload: of its newest restore point
	notes   []string
	// highest maps a workload to the highest epoch that a host has reported for an older tree. It refuses orders below that.
	highest map[string]migration.Epoch
	// branches maps each workload to the latest branch among its restore points; see Workload.Branch.
	branches map[string]time.Time
}

// Findings are what a rebuild has learnt from the hosts.
type Findings struct {
	Surveys   map[string]workerapi.Survey // by host
	Unwrapped map[string]Unwrapped        // by workload
	// Stale says that the record is a backup of any age. Only a person then recovers the lost workloads, which may have
	// been removed since.
	Stale bool
}

// Rebuild turns s into the record of a cluster with one coordinator. s may lack decisions, or contain some that were
// never committed, so the hosts' surveys take precedence. Hosts without a survey are removed. It returns a
// human-readable list of the changes. After an error s must be discarded.
func (s *State) Rebuild(self string, how Rebuilt, found Findings) ([]string, error) {
	s.Index += skippedIndexes
	s.Format = max(s.Format, protocol.Previous) // no older coordinator is left
	surveys := found.Surveys
	r := &rebuilder{State: s, c: meta{index: s.Index, time: how.Time, by: how.By}, surveys: surveys}
	if r.collect(); found.Stale {
		if err := r.unaccounted(how.Off); err != nil {
			return nil, err
		}
	}
	if s.Rebuilt != nil {
		how.Replaced = slices.Clone(s.Rebuilt.Replaced)
	}
	for _, name := range slices.Sorted(maps.Keys(s.Members)) {
		if name != self {
			how.Replaced = append(how.Replaced, s.Members[name])
			delete(s.Members, name)
			r.note("coordinator %s is removed", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.Hosts)) {
		if survey, answers := surveys[name]; !answers {
			delete(s.Hosts, name)
			r.note("host %s is removed", name)
		} else if h := s.Hosts[name]; survey.Decisions.Sum() != "" {
			h.Decisions = survey.Decisions
			s.Hosts[name] = h
		}
	}
	moves, err := r.openMoves(how.Off)
	if err != nil {
		return nil, err
	}
	names := slices.AppendSeq(slices.AppendSeq(slices.Collect(maps.Keys(s.Workloads)), maps.Keys(r.trees)), maps.Keys(moves))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if err := r.correct(name, moves[name]); err != nil {
			return nil, err
		}
	}
	r.correctNetworks()
	r.correctRoutes()
	r.catchUp(found)
	how.Unclaimed = r.unclaimed()
	r.removePlans()
	clear(s.Tokens) // they may have been used
	s.Retired += skippedEpochs
	s.Rebuilt = &how
	s.Audit = ring(s.Audit, Entry{Index: s.Index, Time: how.Time, By: how.By, What: TypeRebuild, On: self}, maxAudit)
	return r.notes, nil
}

func (r *rebuilder) note(format string, args ...any) {
	r.notes = append(r.notes, fmt.Sprintf(format, args...))
}

func (r *rebuilder) collect() {
	r.trees, r.points = map[string]map[string]workload.Status{}, map[string]migration.Epoch{}
	r.branches, r.highest = map[string]time.Time{}, map[string]migration.Epoch{}
	for host, survey := range r.surveys {
		for _, st := range survey.Workloads {
			if r.trees[st.Name] == nil {
				r.trees[st.Name] = map[string]workload.Status{}
			}
			if own := r.treeEpoch(host, st); own < st.Epoch {
				r.highest[st.Name], st.Epoch = max(r.highest[st.Name], st.Epoch), own
			}
			r.trees[st.Name][host] = st
		}
		for _, kept := range survey.Points {
			r.points[kept.Workload] = max(r.points[kept.Workload], kept.Epoch)
			r.branches[kept.Workload] = schedule.Later(r.branches[kept.Workload], kept.Branch)
		}
	}
}

// treeEpoch returns the last epoch at which a host's copy is known to have been the workload's.
func (r *rebuilder) treeEpoch(host string, st workload.Status) migration.Epoch {
	own, older := r.surveys[host].TreeEpochs[st.Name]
	if !older || lives[st.State] == Started {
		return st.Epoch
	}
	if w := r.Workloads[st.Name]; w.Owner == host && w.Ended() && w.Epoch <= st.Epoch { // it stayed the owner when an order failed
		return max(own, w.Epoch)
	}
	return own
}

// lives maps a host's workload states to the record's. It omits the states of leftover and incoming copies.
var lives = map[workload.State]Life{
	workload.Starting: Starting, workload.Running: Started, workload.Stopped: Started, workload.Migrating: Started,
	workload.HeldState: Started, workload.Exited: Exited, workload.Lost: Lost,
}

// newestTree returns the host that has a workload at the highest epoch, "" if none has it.
func (r *rebuilder) newestTree(name string) (host string, newest workload.Status) {
	for _, h := range slices.Sorted(maps.Keys(r.trees[name])) {
		st := r.trees[name][h]
		if st.Migration != "" && (st.State == workload.HeldState || st.State == workload.Starting) {
			continue // its migration decides about this copy
		}
		ties := st.Epoch == newest.Epoch && lives[newest.State] != Started &&
			(lives[st.State] == Started || h == r.Workloads[name].Owner)
		if lives[st.State] != "" && (st.Epoch > newest.Epoch || ties) {
			host, newest = h, st
		}
	}
	return host, newest
}

// correct sets who owns a workload. open is its migration that hosts have not finished, nil if there is none.
func (r *rebuilder) correct(name string, open *move) error {
	host, st := r.newestTree(name)
	w, known := r.Workloads[name]
	if !known {
		if open != nil {
			st.Spec, st.Epoch = open.Spec, open.Epoch
		} else if host == "" || r.leftBehind(host, st) {
			return nil
		}
		w = Workload{Name: name, Spec: st.Spec, First: r.firstOf(st.Epoch), Created: r.c.time}
		if last, epoch := r.lastTrace(name); open == nil && epoch > st.Epoch && (lives[st.State] != Started || r.points[name] > st.Epoch) {
			w.Owner, w.Epoch = cmp.Or(last, host), epoch
			w.Spec.Revision = 0
		}
		r.note("%s was not in the record, and is added", name)
	}
	was := w
	w.Branch = schedule.Later(w.Branch, r.branches[name])
	w.Output, w.Lease, w.Since = nil, nil, r.c.time // its host may have been told otherwise since
	if m, ok := r.Migrations[w.Migration]; ok {
		w.Owner, w.Epoch, w.Migration = m.Source, m.Epoch, "" // its verdict may never have been given
		if open == nil || open.Migration != m.ID {
			delete(r.Migrations, m.ID)
			r.note("migration %s of %s is forgotten: no host has a part in it left", m.ID, name)
		}
	}
	switch {
	case open != nil:
		if open.Spec.Kind != "" && open.Epoch >= w.Epoch { // else the host's journal has lost it
			r.takeSpec(&w, open.Spec, open.Epoch)
		}
		return r.reopen(w, open)
	case host != "" && st.Epoch >= max(w.Epoch, r.points[name]):
		r.takeSpec(&w, st.Spec, st.Epoch)
		if w.Life != lives[st.State] || st.Epoch > w.Epoch {
			w.Before, w.ExitCode, w.Signal, w.ExitedAt = nil, st.ExitCode, st.Signal, st.Exited
		}
		w.FilesUnsure = w.FilesUnsure && host == w.Owner && lives[st.State] != Started
		w.Owner, w.Epoch, w.Life = host, st.Epoch, lives[st.State]
		if r.takeEnd(&w, st); w.Ended() { // orders may have failed since
			w.Epoch = max(w.Epoch, r.highest[name])
		}
		if known && (w.Owner != was.Owner || w.Epoch != was.Epoch) {
			r.note("%s is on %s at %s; the record had %s at %s", name, w.Owner, w.Epoch, was.Owner, was.Epoch)
		}
		if r.highest[name] > w.Epoch { // its host was taken for dead, and the tree is to be fenced
			w = r.lose(w)
		}
	default:
		w = r.lose(w)
	}
	r.put(w)
	return nil
}

// takeEnd replaces the recorded end by what the owner reports. The record's may be that of an earlier tree. If it says
// that nothing restarts the workload, it would allow a recovery beside an owner that does.
func (r *rebuilder) takeEnd(w *Workload, st workload.Status) {
	switch {
	case w.Life == Started:
		w.follows(w.End)
	case w.Ended():
		w.noteEnd(st.End)
	}
}

// takeSpec gives a workload the spec that its owner has at an epoch. An update reaches the owner before the record, so
// only after a recovery from an older point can the record have a later revision.
func (r *rebuilder) takeSpec(w *Workload, spec workload.Spec, epoch migration.Epoch) {
	if epoch == w.Epoch {
		spec = spec.Revised(w.Spec)
	}
	if w.Spec.Kind != "" && !spec.Same(w.Spec) {
		r.note("%s has been updated: its spec is taken from its host", w.Name)
	}
	w.Spec = spec
}

// firstOf estimates Workload.First for a workload that the record lacks and that a host has at the given epoch. A
// workload starts above State.Retired, unless it was taken over from another cluster.
func (r *rebuilder) firstOf(epoch migration.Epoch) migration.Epoch {
	if epoch > r.Retired {
		return r.Retired + 1
	}
	return 1
}

// leftBehind reports whether a tree that the record lacks has ended and may belong to a removed workload. If so, it
// records where the files are, so that a new workload with the same name does not start without them.
func (r *rebuilder) leftBehind(host string, st workload.Status) bool {
	if life := lives[st.State]; life == Started || life == Starting || st.Epoch > r.Retired || r.IsUnclaimed(st.Name) {
		return false
	}
	if !slices.ContainsFunc(r.Left, func(l LeftFiles) bool { return l.Name == st.Name }) {
		r.leave(Workload{Name: st.Name, Spec: st.Spec, Owner: host, Since: r.c.time})
	}
	r.note("%s has ended on %s, may have been removed, and is not added: drover take-over %[1]s --dry-run", st.Name, host)
	return true
}

// unclaimed returns Rebuilt.Unclaimed.
func (r *rebuilder) unclaimed() (names []string) {
	all := slices.AppendSeq(slices.Collect(maps.Keys(r.trees)), maps.Keys(r.points))
	slices.Sort(all)
	for _, name := range slices.Compact(all) {
		_, epoch := r.lastTrace(name)
		if _, known := r.Workloads[name]; !known && (epoch > r.Retired || r.IsUnclaimed(name)) {
			names = append(names, name)
		}
	}
	return names
}

// IsUnclaimed reports whether a name is in Rebuilt.Unclaimed.
func (s *State) IsUnclaimed(name string) bool {
	return s.Rebuilt != nil && slices.Contains(s.Rebuilt.Unclaimed, name)
}

// account takes a workload that is being removed out of Rebuilt.Unclaimed.
func (s *State) account(name string) {
	if s.IsUnclaimed(name) {
		how := *s.Rebuilt
		how.Unclaimed = slices.DeleteFunc(slices.Clone(how.Unclaimed), func(n string) bool { return n == name })
		s.Rebuilt = &how
	}
}

// lose marks a workload as lost because no remaining host has its newest tree.
func (r *rebuilder) lose(w Workload) Workload {
	if r.points[w.Name] > w.Epoch { // the points have a later spec, even that of a new workload with this name
		w.Spec.Revision = 0
	}
	w.Epoch = max(w.Epoch, r.points[w.Name], r.highest[w.Name]) + skippedEpochs
	w.FilesUnsure = true
	w.Branch = schedule.Later(r.c.time, w.Branch.Add(1))
	if w.Ended() {
		return w
	}
	r.note("%s is lost: no remaining host has its newest tree; drover show %[1]s", w.Name)
	return r.lost(w, r.c.time)
}

// removePlans removes unfinished plans, maintenances and operations: they may have been carried out, or cancelled, long ago.
func (r *rebuilder) removePlans() {
	for _, name := range slices.Sorted(maps.Keys(r.Plans)) {
		if !PlanEnded(r.Plans[name].State) {
			delete(r.Plans, name)
			r.note("plan %s is removed: it may be out of date", name)
		}
	}
	r.Maintenances = slices.DeleteFunc(slices.Clone(r.Maintenances), func(m api.Maintenance) bool {
		if m.Ended.IsZero() {
			r.note("maintenance %s is removed; its hosts stay cordoned", m.Spec.Name)
		}
		return m.Ended.IsZero()
	})
	r.Operations = slices.DeleteFunc(slices.Clone(r.Operations), func(o Operation) bool {
		if !o.HasEnded() {
			r.note("operation %s on %s is removed: it may be done in part", o.ID, o.On.Name)
		}
		return !o.HasEnded()
	})
}
