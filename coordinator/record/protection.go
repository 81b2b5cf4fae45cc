package record

import (
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/internal/crypto/keyring"
	"drover/internal/errs"
	"drover/internal/model/migration"
)

// WorkloadProtect sets a workload's protection. nil ends it, and orders its restore points dropped.
type WorkloadProtect struct {
	Name       string          `json:"name"`
	Protection *api.Protection `json:"protection,omitempty"`
}

func (WorkloadProtect) kind() Type        { return TypeWorkloadProtect }
func (p WorkloadProtect) subject() string { return p.Name }

func (p WorkloadProtect) apply(s *State, c meta) error {
	if err := p.set(s, c); err != nil {
		return err
	}
	updateDue(s, p.Name)
	return nil
}

func (p WorkloadProtect) set(s *State, c meta) error {
	w, ok := s.Workloads[p.Name]
	if !ok {
		return unknown("service", p.Name)
	}
	if p.Protection == nil {
		s.unshare(w.Name)
		w.Protection = nil
		w.Points = s.wanted(w, c)
		s.put(w)
		return nil
	}
	set := *p.Protection
	if err := set.Check(); err != nil {
		return err
	}
	for _, host := range set.To {
		wasNamed := s.keepsRemovedPointHosts() && w.Protection != nil && slices.Contains(w.Protection.To, host)
		if _, ok := s.Hosts[host]; !ok && !wasNamed {
			return unknown("host", host)
		}
	}
	if set.Since = c.time; w.Protection != nil {
		set.Since = w.Protection.Since
	}
	if len(set.With) > 0 {
		return s.share(w.Name, set, c)
	}
	s.unshare(w.Name)
	w.Protection = &set
	w.Points = s.wanted(w, c)
	s.put(w)
	return nil
}

// PointsKey sets the key that encrypts a workload's restore points. The key stays until the workload is removed,
// because points outlive a protection.
type PointsKey struct {
	Name string         `json:"name"`
	Key  keyring.Secret `json:"key"`
}

func (PointsKey) kind() Type        { return TypePointsKey }
func (k PointsKey) subject() string { return k.Name }

func (k PointsKey) apply(s *State, _ meta) error {
	w, ok := s.Workloads[k.Name]
	switch {
	case !ok:
		return unknown("service", k.Name)
	case len(k.Key) != keyring.SecretSize:
		return errs.New(errs.Invalid, "a key of %d bytes", len(k.Key))
	case w.PointsKey != nil:
		return conflict("the restore points of %s have a key already", k.Name)
	}
	w.PointsKey = k.Key
	s.put(w)
	return nil
}

// WorkloadRecover gives a workload, at a new epoch, to a host that stores one of its restore points. It is refused
// while the workload is alive, unless the caller declares its host off, which marks the workload as lost.
type WorkloadRecover struct {
	Name       string          `json:"name"`
	Epoch      migration.Epoch `json:"epoch"` // as the proposer saw it
	To         string          `json:"to"`
	Point      time.Time       `json:"point"`
	PointEpoch migration.Epoch `json:"point_epoch"`
	Asked      bool            `json:"asked,omitempty"`   // the caller chose that point
	Resumed    bool            `json:"resumed,omitempty"` // api.Recovery.Resumed
	Off        string          `json:"off,omitempty"`     // the workload's host
	Reason     string          `json:"reason,omitempty"`
	// Expiry proves that the tree has stopped, so that nobody has to declare its host off.
	Expiry *Expiry `json:"expiry,omitempty"`
	// FilesOnly is api.Recovery.FilesOnly.
	FilesOnly bool `json:"files_only,omitempty"`
	// Unrestorable is api.Recovery.Unrestorable.
	Unrestorable string `json:"unrestorable,omitempty"`
	// PointNumber is api.Recovery.PointNumber.
	PointNumber uint64 `json:"point_number,omitempty"`
	// Earlier is api.Recovery.Earlier.
	Earlier time.Time `json:"earlier,omitzero"`
}

func (WorkloadRecover) kind() Type        { return TypeWorkloadRecover }
func (r WorkloadRecover) subject() string { return r.Name }

func (r WorkloadRecover) apply(s *State, c meta) error {
	if err := (api.RecoverOptions{Off: r.Off, Reason: r.Reason}).Check(); err != nil {
		return err
	}
	was, err := s.idle(r.Name, r.Epoch)
	switch {
	case err != nil:
		return err
	case r.Off != "" && r.Off != was.Owner:
		return errs.New(errs.Invalid, "%s is said to be off, and %s belongs to %s", r.Off, was.Name, was.Owner)
	case r.Resumed && (was.Output == nil || was.Output.Since[r.To] == 0):
		return conflict("the output of %s no longer waits for restore points on %s", was.Name, r.To).WithNext("try again")
	case r.Off == r.To && r.Off != "":
		return errs.New(errs.Invalid, "%s cannot be recovered on %s, which is said to be off", was.Name, r.To)
	}
	gone := was
	if r.Expiry != nil {
		if err := r.Expiry.proves(was, c); err != nil {
			return err
		}
		gone = s.lost(was, c.time)
	}
	if r.Off != "" && (!was.Ended() || was.End != nil && was.MayRestart()) {
		gone = s.lost(was, c.time)
	}
	s.put(gone)
	if err := (WorkloadRaise{Name: r.Name, Epoch: r.Epoch, Owner: r.To}).apply(s, c); err != nil {
		s.put(was)
		return err
	}
	w := s.Workloads[was.Name]
	w.Recovery = &api.Recovery{
		From: was.Owner, To: r.To, Point: r.Point, PointEpoch: r.PointEpoch, Asked: r.Asked, Epoch: w.Epoch, Time: c.time, By: c.by,
		Off: r.Off != "", Reason: r.Reason, Expired: r.Expiry != nil, Earlier: r.Earlier, Unrestorable: r.Unrestorable,
	}
	w.Recovery.Resumed, w.Recovery.FilesOnly, w.Recovery.PointNumber = r.Resumed, r.FilesOnly, r.PointNumber
	if w.Before != nil {
		w.Before.Recovery = was.Recovery.Stands()
	}
	s.put(w)
	return nil
}

// failed returns the recovery marked as failed.
func failed(r api.Recovery, before *Tenure) *api.Recovery {
	r.Failed, r.Before = true, before.Recovery
	return &r
}

// lost returns the workload marked as lost with its host.
func (s *State) lost(w Workload, at time.Time) Workload {
	if b := w.Before; s.doubtsFiles() && b != nil && b.Owner != "" && b.Owner != w.Owner {
		w.FilesUnsure = true
	}
	w.Life, w.Since, w.ExitCode, w.Signal, w.ExitedAt, w.Before = Lost, at, nil, 0, time.Time{}, nil
	w.End = nil
	return w
}

// Vouched reports whether the tree counts as ended only because a person declared its host off.
func (w Workload) Vouched() bool {
	return w.Life == Lost && w.Recovery != nil && w.Recovery.Off && w.Recovery.From == w.Owner
}

// RecoveryReplaced reports whether the last recovery has replaced a host's copy of an epoch. A copy on another host may
// have been left there on purpose.
func (w Workload) RecoveryReplaced(host string, epoch migration.Epoch) bool {
	r := w.Recovery.Stands()
	return r != nil && r.From == host && epoch < r.Epoch
}
