package workloads

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/workload"
	"drover/worker/keeper"
	"drover/worker/mounts"
	"drover/worker/volumes"
)

// planVolumes plans the directories of a spec's volumes. It changes nothing. incoming says that their files come with a
// migration; before is the place of the workload's last tree here, whose files are still there.
func planVolumes(s workload.Spec, incoming bool, before place) ([]volumes.Volume, error) {
	var all []volumes.Volume
	for _, v := range s.Volumes {
		info, err := os.Lstat(v.Host)
		switch {
		case err == nil && !info.IsDir():
			return nil, errs.New(errs.Refused, "volume %s of workload %s is not a directory on this host", v.Host, s.Name)
		case err != nil && !errors.Is(err, fs.ErrNotExist):
			return nil, errs.New(errs.Failed, "volume %s of workload %s: %w", v.Host, s.Name, err)
		case err != nil && v.Shared:
			return nil, errs.New(errs.NotFound, "shared volume %s of workload %s is not on this host", v.Host, s.Name).WithNext("mount it here as on the other hosts")
		}
		vol := volumes.Volume{Volume: v}
		if i := slices.IndexFunc(before.Volumes, func(b volumes.Volume) bool { return b.Host == v.Host }); i >= 0 && !incoming {
			vol = before.Volumes[i]
			vol.Volume = v
		}
		if incoming && !v.Shared {
			if vol, err = volumes.Incoming(v, s.Volumes); err != nil {
				return nil, err
			}
		}
		all = append(all, vol)
	}
	return all, nil
}

// receiveVolumes makes the directories that r's volumes are received in. save is called before anything is done that r
// does not list yet.
func (h *Host) receiveVolumes(r *record, save func() error) error {
	for _, v := range volumes.OuterFirst(r.Place.Volumes) {
		if v.Shared {
			continue
		}
		if other := h.user(r.Spec.Name, v.Host); other != "" {
			return errs.New(errs.Conflict, "volume %s is also workload %s's on this host", v.Host, other).
				WithNext("move one of the two elsewhere, or mark the volume :shared if every host sees the same files")
		}
		if err := h.receiveVolume(r.Spec.Name, &r.Place, v, save); err != nil {
			return err
		}
	}
	return nil
}

// receiveVolume makes the directory that one volume is received in.
func (h *Host) receiveVolume(workload string, p *place, v *volumes.Volume, save func() error) error {
	if v.SetAside != "" {
		if err := h.noteAside(workload, *v); err != nil {
			return err
		}
	}
	if err := p.mkdirs(filepath.Dir(v.Host), 0o755); err != nil {
		return errs.New(errs.Failed, "make the directory above volume %s: %w", v.Host, err)
	}
	err := v.Receive()
	if errors.Is(err, unix.EXDEV) { // a directory of an overlay's lower layer cannot be renamed
		if err = v.StayWithin(); err != nil {
			return err
		}
		if err = errors.Join(h.noteAside(workload, *v), save()); err != nil {
			return err
		}
		err = v.Receive()
	}
	if v.SetAside != "" { // another workload's forgetAsides may have dropped the entry before the rename
		err = errors.Join(err, h.noteAside(workload, *v))
	}
	return err
}

// makeVolumes makes the directories of volumes that are not there. They belong to the user who runs the workload.
func (p *place) makeVolumes(s workload.Spec) error {
	for _, v := range p.Volumes {
		if isThere(v.At()) {
			continue
		}
		made := len(p.Made)
		if err := p.mkdirs(v.At(), 0o755); err != nil {
			return errs.New(errs.Failed, "make volume %s of workload %s: %w", v.At(), s.Name, err)
		}
		if len(p.Made) == made {
			continue
		}
		uid, gid, err := keeper.IDs(s.User)
		if err == nil {
			err = volumes.Give(v.At(), uid, gid)
		}
		if err != nil {
			return errs.New(errs.Failed, "give volume %s to the user of workload %s: %w", v.At(), s.Name, err)
		}
	}
	return nil
}

// leaveVolumes removes the volumes of a tree that has moved away, and restores what they replaced. It keeps directories
// that predate drover or that another workload uses.
func (h *Host) leaveVolumes(s workload.Spec, p place) (all error) {
	for _, v := range p.Volumes {
		if v.Shared {
			continue
		}
		if other := h.user(s.Name, v.Host); other != "" {
			h.log.Warn("a volume's files stay: another workload uses them", "volume", v.Host, "workload", s.Name, "other", other)
			continue
		}
		var err error
		switch {
		case v.Staged != "":
			err = volumes.RemoveAll(v.Staged)
		case v.Brought:
			err = v.PutBack()
		case slices.Contains(p.Made, v.Host):
			err = volumes.RemoveAll(v.Host)
		}
		all = errors.Join(all, err)
	}
	return all
}

// sharedWith returns a note for each private volume that another local workload also uses.
func (h *Host) sharedWith(s workload.Spec) (notes []string) {
	for _, v := range s.Volumes {
		if other := h.user(s.Name, v.Host); other != "" && !v.Shared {
			notes = append(notes, "volume "+v.Host+" is also workload "+other+"'s: neither can move while both have it, unless it is :shared")
		}
	}
	return notes
}

// user returns another local workload whose volumes overlap path (volumes.Meets), or "". Exited workloads count,
// because their files still matter.
func (h *Host) user(name, path string) string {
	seen, err := mounts.Own()
	if err != nil {
		h.log.Warn("cannot read the mounts; comparing volumes by path only", "error", err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	var users []string
	for other, e := range h.all {
		if other == name || e.rec.State == gone {
			continue
		}
		if volumes.Meets(seen, e.rec.Spec, path) {
			users = append(users, other)
		}
	}
	if len(users) == 0 {
		return ""
	}
	slices.Sort(users)
	return users[0]
}
