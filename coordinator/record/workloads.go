package record

import (
	"cmp"
	"time"

	"drover/internal/errs"
	"drover/internal/model/labels"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

// WorkloadAdd records a new workload and its owner, at an epoch that no workload of that name has had. The start order
// follows. It may replace a lost workload.
type WorkloadAdd struct {
	Spec  workload.Spec `json:"spec"`
	Owner string        `json:"owner"`
	// Labels are merged with those of the lost workload that it replaces, if any.
	Labels labels.Set `json:"labels,omitempty"`
	Group  string     `json:"group,omitempty"`
	Rank   int        `json:"rank,omitempty"`
	// Joins says that it is to get the protection of its compose project, if that has one.
	Joins bool `json:"joins,omitempty"`
}

func (WorkloadAdd) kind() Type        { return TypeWorkloadAdd }
func (a WorkloadAdd) subject() string { return a.Spec.Name }

func (a WorkloadAdd) apply(s *State, c meta) error {
	if err := workload.ValidName("service", a.Spec.Name); err != nil {
		return err
	}
	was, again := s.Workloads[a.Spec.Name]
	if again && was.Taken() != nil {
		return was.Taken()
	}
	if _, ok := s.Hosts[a.Owner]; !ok {
		return unknown("host", a.Owner)
	}
	if err := s.MayRoute(a.Spec); err != nil {
		return err
	}
	w := Workload{Name: a.Spec.Name, Spec: a.Spec, Owner: a.Owner, Epoch: s.Retired + 1, Life: Starting, Created: c.time, Since: c.time}
	if w.Group = cmp.Or(a.Group, was.Group); w.Group != "" {
		if err := workload.ValidName("group", w.Group); err != nil {
			return err
		}
	}
	w.Rank = cmp.Or(a.Rank, was.Rank)
	w.Labels = was.Labels.With(a.Labels)
	if err := w.Labels.Check(); err != nil {
		return err
	}
	if s.returns() {
		w.Before, w.First = &Tenure{}, w.Epoch
	}
	if again {
		w.Epoch, w.Created, w.Before = max(was.Epoch, s.Retired)+1, was.Created, &Tenure{Owner: was.Owner, Life: was.Life, Spec: &was.Spec}
		w.First, w.Protection, w.Recovery, w.PointsKey = was.First, was.Protection, was.Recovery, was.PointsKey
		w.Points, w.Branch = was.Points, was.Branch
		if s.keepsRestrictionsOfTheLost() { // a failed start returns the lost workload, whose restrictions still hold
			w.FilesUnsure, w.ByHand = was.FilesUnsure, was.ByHand
		}
	}
	w.ProtectionDue = a.Joins && lacksProjectProtection(s, w)
	s.put(w)
	return nil
}

// Taken returns why a new workload cannot have the name of w, or nil if w is lost.
func (w Workload) Taken() error {
	if w.Life == Lost && w.Migration == "" {
		return nil
	}
	taken := conflict("a service called %s exists already, on %s", w.Name, w.Owner)
	if w.Ended() {
		return taken.WithNext("drover start %s starts it again, and drover update --help says how to change it; or choose another name", w.Name)
	}
	return taken.WithNext("drover update --help says how to change it; or choose another name")
}

// WorkloadRaise gives an ended workload to a host at a new epoch, to restore it there or to continue a tree that a
// migration left there.
type WorkloadRaise struct {
	Name  string          `json:"name"`
	Epoch migration.Epoch `json:"epoch"` // as the proposer saw it
	Owner string          `json:"owner"`
	// Joins says that it is to get the protection of its compose project, if that has one.
	Joins bool `json:"joins,omitempty"`
}

func (WorkloadRaise) kind() Type        { return TypeWorkloadRaise }
func (r WorkloadRaise) subject() string { return r.Name }

func (r WorkloadRaise) apply(s *State, c meta) error {
	w, err := s.idle(r.Name, r.Epoch)
	if err != nil {
		return err
	}
	if w.Life == Started {
		return conflict("%s lives on %s", w.Name, w.Owner).WithNext("drover stop %s", w.Name)
	}
	if w.Life == Starting && (s.returns() || w.Owner != r.Owner) {
		return conflict("%s may live on %s: whether it started there is not known", w.Name, w.Owner).WithNext("drover rm --force %s", w.Name)
	}
	if _, ok := s.Hosts[r.Owner]; !ok {
		return unknown("host", r.Owner)
	}
	if s.returns() {
		w.Before = &Tenure{Owner: w.Owner, Life: w.Life}
	}
	w.Owner, w.Epoch, w.Life, w.Since = r.Owner, w.Epoch+1, Starting, c.time
	w.ProtectionDue = w.ProtectionDue || r.Joins && lacksProjectProtection(s, w)
	s.put(w)
	return nil
}

// WorkloadReturn gives a workload back to its owner from before WorkloadRaise, because the new owner did not start it.
type WorkloadReturn struct {
	Name  string          `json:"name"`
	Epoch migration.Epoch `json:"epoch"` // at which it was to be started
}

func (WorkloadReturn) kind() Type        { return TypeWorkloadReturn }
func (r WorkloadReturn) subject() string { return r.Name }

func (r WorkloadReturn) apply(s *State, c meta) error {
	w, err := s.idle(r.Name, r.Epoch)
	if err != nil {
		return err
	}
	if w.Life != Starting || w.Before == nil || w.Before.Owner == "" {
		return conflict("%s is %s on %s: there is nobody to give it back to", w.Name, w.Life, w.Owner)
	}
	if w.Before.Spec != nil {
		w.Spec = *w.Before.Spec
	}
	if w.Recovery != nil && w.Recovery.Epoch == w.Epoch {
		w.Recovery = failed(*w.Recovery, w.Before)
	}
	w.Owner, w.Life, w.Epoch, w.Since, w.Before = w.Before.Owner, w.Before.Life, w.Epoch+1, c.time, nil
	s.put(w)
	return nil
}

// WorkloadStarted records that the owner has started the tree.
type WorkloadStarted struct {
	Name  string          `json:"name"`
	Epoch migration.Epoch `json:"epoch"`
	Spec  *workload.Spec  `json:"spec,omitempty"` // as found in the images, if it was restored
}

func (WorkloadStarted) kind() Type        { return TypeWorkloadStarted }
func (r WorkloadStarted) subject() string { return r.Name }

func (r WorkloadStarted) apply(s *State, c meta) error {
	w, err := s.at(r.Name, r.Epoch)
	if err != nil {
		return err
	}
	if _, ok := s.Hosts[w.Owner]; !ok && s.refusesStartsOnRemovedHosts() {
		return conflict("%s cannot live on %s, which was removed from the cluster", w.Name, w.Owner)
	}
	if r.Spec != nil {
		if r.Spec.Name != w.Name {
			return errs.New(errs.Invalid, "the spec of %s is named %q", w.Name, r.Spec.Name)
		}
		w.Spec = s.specAfterStart(w, *r.Spec)
	}
	w.Life, w.Since, w.ExitCode, w.Signal, w.ExitedAt, w.Before = Started, c.time, nil, 0, time.Time{}, nil
	w.FilesUnsure, w.ByHand = false, false
	w.follows(w.End)
	s.put(w)
	return nil
}

// WorkloadExited records that the tree has ended on its owner.
type WorkloadExited struct {
	Name   string          `json:"name"`
	Epoch  migration.Epoch `json:"epoch"`
	Code   *int            `json:"code,omitempty"`
	Signal int             `json:"signal,omitempty"`
	At     time.Time       `json:"at"`
	Lost   bool            `json:"lost,omitempty"` // it went down with its host
	Spec   *workload.Spec  `json:"spec,omitempty"` // as for WorkloadStarted
	End    *workload.End   `json:"end,omitempty"`
}

func (WorkloadExited) kind() Type        { return TypeWorkloadExited }
func (r WorkloadExited) subject() string { return r.Name }

func (r WorkloadExited) apply(s *State, c meta) error {
	w, err := s.idle(r.Name, r.Epoch)
	if err != nil {
		return err
	}
	w.FilesUnsure = w.FilesUnsure && w.Life != Starting // else the host has carried out the order
	w.Life, w.Since, w.ExitCode, w.Signal, w.ExitedAt, w.Before = Exited, c.time, r.Code, r.Signal, r.At, nil
	if r.Spec != nil && r.Spec.Name == w.Name {
		w.Spec = s.specAfterStart(w, *r.Spec)
	}
	if r.End != nil && r.End.Cause != workload.StoppedBy && r.End.Cause != workload.HostDown && w.End.Restarts() && !r.End.Same(w.End) {
		w.follows(w.End) // a tree has come and gone between two reports
	}
	if w.noteEnd(r.End); r.Lost {
		w.Life = Lost
	}
	s.put(w)
	return nil
}

// WorkloadRemove forgets a workload, and orders its restore points dropped.
type WorkloadRemove struct {
	Name  string          `json:"name"`
	Epoch migration.Epoch `json:"epoch"`
}

func (WorkloadRemove) kind() Type        { return TypeWorkloadRemove }
func (r WorkloadRemove) subject() string { return r.Name }

func (r WorkloadRemove) apply(s *State, c meta) error {
	w, err := s.idle(r.Name, r.Epoch)
	if err != nil {
		return err
	}
	s.Retired = max(s.Retired, w.Epoch)
	s.leave(w)
	s.discard(w, c)
	s.account(w.Name)
	s.drop(w.Name)
	s.unshare(w.Name)
	return nil
}

// at returns the workload if it is at that epoch.
func (s *State) at(name string, epoch migration.Epoch) (Workload, error) {
	w, ok := s.Workloads[name]
	if !ok {
		return w, unknown("service", name)
	}
	if w.Epoch != epoch {
		return w, conflict("%s is at epoch %d, not %d", name, w.Epoch, epoch)
	}
	return w, nil
}

// idle returns the workload if it is at that epoch and not being migrated.
func (s *State) idle(name string, epoch migration.Epoch) (Workload, error) {
	w, err := s.at(name, epoch)
	if err == nil && w.Migration != "" {
		err = conflict("%s is being migrated, by %s", name, w.Migration).WithNext("wait for it, or drover abort %s", w.Migration)
	}
	return w, err
}
