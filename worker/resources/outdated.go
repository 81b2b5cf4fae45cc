package resources

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/linux/fstab"
	"drover/internal/model/workload"
	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
	"drover/worker/records"
)

// OutdatedCopy is a volume's copy that was moved out of its path.
type OutdatedCopy struct {
	volumes.Outdated
	Workload string `json:"workload"`
	// Tree is the Record.Started of an outlived tree whose record was still here. It is zero after a move.
	Tree time.Time `json:"tree,omitzero"`
	// Pending says that some files may still be in their path.
	Pending bool `json:"pending,omitempty"`
}

// OutdatedCopies moves the copies that workloads leave on a host out of their paths, and back. They outlast the workloads'
// records, so they have a list of their own, the oldest first. An entry is added before anything is renamed.
type OutdatedCopies struct{ host *Host }

// OutdatedOn returns a host's OutdatedCopies.
func OutdatedOn(h *Host) OutdatedCopies { return OutdatedCopies{h} }

func (oc OutdatedCopies) file() string { return filepath.Join(oc.host.Store.Dir(), "old-copies.json") }

// List returns the copies that exist, or are yet to be moved.
func (oc OutdatedCopies) List() (all []OutdatedCopy, err error) {
	text, err := os.ReadFile(oc.file())
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, errs.New(errs.Failed, "read the list of outdated copies: %w", err).WithNext("remove %s; the copies then stay where they are", oc.file())
	}
	return all, nil
}

func (oc OutdatedCopies) saveLocked(all []OutdatedCopy) error {
	if len(all) == 0 {
		return errs.Except(os.Remove(oc.file()), fs.ErrNotExist)
	}
	text, err := json.MarshalIndent(all, "", " ")
	if err != nil {
		return err
	}
	return durable.Replace(oc.file(), text)
}

// markStaying returns p with the volumes marked whose copies keep their paths when the workload s leaves.
func (oc OutdatedCopies) markStaying(s workload.Spec, p records.Place) records.Place {
	p.Volumes = slices.Clone(p.Volumes)
	for i, v := range p.Volumes {
		isKubelets := s.Traits().Transient
		hasOtherWriter := slices.Contains(s.Accepted, "writer:"+v.Host)
		p.Volumes[i].Stays = v.Shared || v.MustStay() || isKubelets || hasOtherWriter || oc.host.Drill
	}
	return p
}

// leave moves a volume that stays behind out of its path. siblings are the volumes that leave with it. A failure does not
// hold the move up: Finish repeats the step, and reports it.
func (oc OutdatedCopies) leave(name string, v volumes.Volume, siblings []volumes.Volume) {
	oc.host.outdating.Lock()
	defer oc.host.outdating.Unlock()
	if err := oc.moveOutLocked(OutdatedCopy{Workload: name}, v, siblings); err != nil {
		oc.host.Log.Error("an outdated copy is still in its path", "workload", name, "volume", v.Host, "error", err)
	}
}

// Outlive moves the volumes of r out of their paths, because its workload runs on another host by now. It leaves those
// that a workload of this host still uses. The caller holds the workload's lock. Idempotent.
func (oc OutdatedCopies) Outlive(r records.Record) (all error) {
	oc.host.outdating.Lock()
	defer oc.host.outdating.Unlock()
	p := oc.markStaying(r.Spec, r.Place)
	for _, v := range volumes.OuterFirst(p.Volumes) {
		if !v.Stays && oc.currentUser(r.Spec.Name, v.Host) == "" {
			all = errors.Join(all, oc.moveOutLocked(OutdatedCopy{Workload: r.Spec.Name, Tree: r.Started}, *v, p.Volumes))
		}
	}
	return all
}

// currentUser is Host.UserOf without the copies of workloads that run elsewhere.
func (oc OutdatedCopies) currentUser(name, path string) string {
	return oc.host.userBesides(name, path, func(r records.Record) bool { return r.Outlived })
}

// moveOutLocked moves one volume out of its path. of says whose it is.
func (oc OutdatedCopies) moveOutLocked(of OutdatedCopy, v volumes.Volume, siblings []volumes.Volume) error {
	all, err := oc.List()
	if err != nil || v.Stays {
		return err
	}
	for _, c := range all {
		isSameTree := c.Workload == of.Workload && !c.Tree.IsZero() && c.Tree.Equal(of.Tree)
		if c.isOf(v.Host) && (c.Pending || isSameTree) {
			return nil
		}
	}
	table, err := mounts.Own()
	if err != nil {
		return err
	}
	pinned := slices.Clone(oc.host.Hidden)
	for _, sibling := range siblings {
		if sibling.Stays {
			pinned = append(pinned, sibling.Host)
		}
	}
	plans, err := v.PlanOutdated(table, pinned)
	if len(plans) == 0 {
		return err
	}
	for _, plan := range plans {
		all = slices.DeleteFunc(all, func(c OutdatedCopy) bool { return c.Path == plan.Path }) // its user has deleted that one
		all = append(all, OutdatedCopy{Outdated: plan, Workload: of.Workload, Tree: of.Tree, Pending: true})
	}
	return errors.Join(oc.saveLocked(all), oc.finishLocked(all, func(c OutdatedCopy) bool { return c.isIn(v.Host) })) // also on a full disk
}

func (c OutdatedCopy) isOf(volume string) bool {
	return c.From == volume || c.From == mounts.Resolve(volume)
}

func (c OutdatedCopy) isIn(volume string) bool {
	return mounts.Below(volume, c.From) || mounts.Below(mounts.Resolve(volume), c.From)
}

// finishLocked carries out the pending entries that which selects, and saves the list.
func (oc OutdatedCopies) finishLocked(all []OutdatedCopy, which func(OutdatedCopy) bool) (failed error) {
	changed := false
	for i := range all {
		c := &all[i]
		if !c.Pending || !which(*c) {
			continue
		}
		err := c.MoveOut()
		if errors.Is(err, unix.EXDEV) && !c.File && !c.Within { // a directory of an overlay's lower layer cannot be renamed
			if err = c.StayWithin(); err == nil {
				err = errors.Join(oc.saveLocked(all), c.MoveOut())
			}
		}
		if err != nil {
			failed = errors.Join(failed, errs.New(errs.Failed, "move the outdated copy of %s, of service %s, out of its path: %w", c.From, c.Workload, err).
				WithNext("let the worker rename it, or move it away yourself"))
			continue
		}
		c.Pending, changed = false, true
		oc.host.Log.Info("an outdated copy is moved out of its path", "workload", c.Workload, "volume", c.From, "to", c.Path)
	}
	if !changed {
		return failed
	}
	return errors.Join(failed, oc.saveLocked(all))
}

// Finish moves the copies out of their paths that a crash or a failure has left there. It gives up on a path that a
// workload has come to use since, and forgets the copies that were deleted.
func (oc OutdatedCopies) Finish() error {
	oc.host.outdating.Lock()
	defer oc.host.outdating.Unlock()
	all, err := oc.List()
	isDeleted := func(c OutdatedCopy) bool { return !c.Pending && !volumes.There(c.Path) && fstab.Check(c.Path) == nil }
	if slices.ContainsFunc(all, isDeleted) {
		all = slices.DeleteFunc(all, isDeleted)
		err = oc.saveLocked(all)
	}
	for i, c := range all {
		isLeaving := func(r records.Record) bool { return r.Outlived || r.IsSource() }
		if c.Pending && oc.host.userBesides("", c.From, isLeaving) != "" {
			all[i].Pending = false
			err = errors.Join(err, oc.saveLocked(all))
		}
	}
	return errors.Join(err, oc.finishLocked(all, func(OutdatedCopy) bool { return true }))
}

// Latest returns the newest outdated copy of a volume.
func (oc OutdatedCopies) Latest(volume string) (OutdatedCopy, bool) {
	all, _ := oc.List() // Finish reports that
	for _, c := range slices.Backward(all) {
		if c.isOf(volume) && volumes.There(c.Path) {
			return c, true
		}
	}
	return OutdatedCopy{}, false
}

// Reinstate undoes Outlive for a tree that is this host's again, or whose files are to be removed. It saves r. The caller
// holds the workload's lock. Idempotent.
func (oc OutdatedCopies) Reinstate(r *records.Record) error {
	if !r.Outlived {
		return nil
	}
	oc.host.outdating.Lock()
	defer oc.host.outdating.Unlock()
	isOfPresentTree := func(c OutdatedCopy) bool { // also another member's, which may have moved a volume in common
		return !c.Tree.IsZero() && c.Tree.Equal(oc.host.Store.Get(c.Workload).Started)
	}
	if err := oc.putBackLocked(r.Spec.Name, r.Spec.Carried(), isOfPresentTree); err != nil {
		return err
	}
	r.Outlived = false
	return oc.host.Store.Put(*r)
}

// PutBack returns the newest outdated copies of volumes to their paths, for an operator who wants the old data.
func (oc OutdatedCopies) PutBack(name string, dirs []string) error {
	oc.host.outdating.Lock()
	defer oc.host.outdating.Unlock()
	return oc.putBackLocked(name, dirs, func(OutdatedCopy) bool { return true })
}

func (oc OutdatedCopies) putBackLocked(name string, dirs []string, which func(OutdatedCopy) bool) error {
	all, err := oc.List()
	if err != nil {
		return err
	}
	var chosen []OutdatedCopy
	for _, c := range slices.Backward(all) {
		meets := slices.ContainsFunc(dirs, func(dir string) bool { return c.isIn(dir) || mounts.Below(c.From, dir) })
		hasNewer := slices.ContainsFunc(chosen, func(newer OutdatedCopy) bool { return newer.From == c.From })
		if !meets || hasNewer || !which(c) || !c.Pending && !volumes.There(c.Path) {
			continue
		}
		if other := oc.currentUser(name, c.From); other != "" {
			return errs.New(errs.Conflict, "the files of %s cannot return to %s, where service %s has a volume now", name, c.From, other).
				WithNext("move %s to another host first", other)
		}
		chosen = append(chosen, c)
	}
	if len(chosen) == 0 {
		return nil
	}
	for _, c := range chosen {
		if err := oc.putOneBack(c); err != nil {
			return errs.Wrap(err, "put %s back at %s", c.Path, c.From)
		}
	}
	return oc.saveLocked(slices.DeleteFunc(all, func(c OutdatedCopy) bool {
		return slices.ContainsFunc(chosen, func(back OutdatedCopy) bool { return back.Path == c.Path })
	}))
}

// putOneBack sets aside what has taken a copy's place, and puts the copy there.
func (oc OutdatedCopies) putOneBack(c OutdatedCopy) error {
	if aside := c.Obstacle(); aside != "" {
		if err := oc.host.Asides.Add(c.Workload, c.From, aside); err != nil {
			return err
		}
		if err := volumes.Rename(c.From, aside); err != nil {
			return err
		}
	}
	return c.PutBack()
}
