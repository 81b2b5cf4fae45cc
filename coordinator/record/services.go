package record

import (
	"path"
	"slices"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

// MayRestart reports whether the owner may start the ended workload again without the coordinators. If so, a recorded
// exit does not prove that the workload is still down; the owner must be asked. If the end has no details, a
// supervised workload is assumed to restart.
func (w Workload) MayRestart() bool {
	if w.End != nil {
		return w.Ended() && w.End.Armed
	}
	return w.Life == Exited && w.Spec.Supervised()
}

// Active reports whether the workload has a tree, or is about to get one on a host that has not gone down.
func (w Workload) Active() bool { return !w.Ended() || w.Life == Exited && w.End.Restarts() }

// noteEnd records the owner's report of how the tree has ended, which may be nil. Only the coordinator that has ordered a
// stop knows who asked for it, so another report of the same stop keeps that name.
func (w *Workload) noteEnd(end *workload.End) {
	if end.Same(w.End) && end.By == "" && end.Cause == w.End.Cause {
		known := *end
		known.By, end = w.End.By, &known
	}
	w.End = end
}

// follows records a restart of the workload. last says how the previous tree ended; if it is nil, nothing changes.
func (w *Workload) follows(last *workload.End) {
	if last == nil {
		return
	}
	if !last.Same(w.Last) {
		w.Restarts++
	}
	if last.By == "" && last.Same(w.Last) && w.Last.Cause == last.Cause {
		last = w.Last
	}
	w.Last, w.End = last, nil
}

// WorkloadRestarted records that the owner has another tree of the workload, at the same epoch.
type WorkloadRestarted struct {
	Name  string          `json:"name"`
	Epoch migration.Epoch `json:"epoch"`
	Last  workload.End    `json:"last"` // of the tree before it
}

func (WorkloadRestarted) kind() Type        { return TypeWorkloadRestarted }
func (r WorkloadRestarted) subject() string { return r.Name }
func (r WorkloadRestarted) apply(s *State, c meta) error {
	if _, err := s.idle(r.Name, r.Epoch); err != nil {
		return err
	}
	if err := (WorkloadStarted{Name: r.Name, Epoch: r.Epoch}).apply(s, c); err != nil {
		return err
	}
	w := s.Workloads[r.Name]
	w.Output = nil // the new tree's output is not held until its owner has another order
	w.follows(&r.Last)
	s.put(w)
	return nil
}

// WorkloadUpdate records the spec that the owner has taken.
type WorkloadUpdate struct {
	Epoch migration.Epoch `json:"epoch"`
	Spec  workload.Spec   `json:"spec"`
}

func (WorkloadUpdate) kind() Type        { return TypeWorkloadUpdate }
func (u WorkloadUpdate) subject() string { return u.Spec.Name }
func (u WorkloadUpdate) apply(s *State, _ meta) error {
	w, err := s.idle(u.Spec.Name, u.Epoch)
	if err != nil {
		return err
	}
	if err := s.MayRoute(u.Spec); err != nil {
		return err
	}
	w.Spec = u.Spec
	s.put(w)
	return nil
}

// LeftFiles says where the volumes of a removed workload have stayed.
type LeftFiles struct {
	Name    string            `json:"name"`
	Host    string            `json:"host"`
	Volumes []workload.Volume `json:"volumes"`
	Program string            `json:"program,omitempty"` // automatically found volumes apply only to the same program
	Time    time.Time         `json:"time"`
}

// maxLeft is how many removed workloads the record remembers the files of.
const maxLeft = 10_000

// filesOf returns the location of a workload's unshared volumes, which exist only on its owner.
func filesOf(w Workload) LeftFiles {
	own := slices.DeleteFunc(slices.Clone(w.Spec.Volumes), func(v workload.Volume) bool { return v.Shared })
	return LeftFiles{Name: w.Name, Host: w.Owner, Volumes: own, Program: programOf(w.Spec), Time: w.Since}
}

func programOf(s workload.Spec) string {
	if len(s.Command) == 0 {
		return ""
	}
	return path.Base(s.Command[0])
}

// leave notes the files of a workload that is removed, unless it never ran.
func (s *State) leave(w Workload) {
	if left := filesOf(w); s.notesLeftFiles() && len(left.Volumes) > 0 && w.Before == nil {
		others := slices.DeleteFunc(slices.Clone(s.Left), func(l LeftFiles) bool { return l.Name == w.Name })
		s.Left = ring(others, left, maxLeft)
	}
}

// FilesFor returns where the files lie that a new workload with that spec would expect: those of the lost or removed
// workload of its name. It returns false if there are none, or the spec has other volumes.
func (s *State) FilesFor(spec workload.Spec) (left LeftFiles, found bool) {
	if w, ok := s.Workloads[spec.Name]; ok {
		left = filesOf(w)
	} else if i := slices.IndexFunc(s.Left, func(l LeftFiles) bool { return l.Name == spec.Name }); i >= 0 {
		left = s.Left[i]
	}
	left.Volumes = slices.DeleteFunc(slices.Clone(left.Volumes), func(v workload.Volume) bool {
		same := left.Program == "" || left.Program == programOf(spec)
		return !(v.Found && same) && !slices.Contains(spec.Carried(), v.Host)
	})
	return left, len(left.Volumes) > 0
}

// Elsewhere returns the refusal to start a workload on a host that lacks these files.
func (l LeftFiles) Elsewhere(host string) *errs.Error {
	more := ""
	if len(l.Volumes) > 1 {
		more = " and more"
	}
	return errs.New(errs.Refused, "the files of %s are on %s, in %s%s; on %s it would start on empty or older ones",
		l.Name, l.Host, l.Volumes[0].Host, more, host)
}
