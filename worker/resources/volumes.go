package resources

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/fstab"
	"drover/internal/model/workload"
	"drover/worker/files"
	"drover/worker/files/volumes"
	"drover/worker/host/accounts"
	"drover/worker/host/mounts"
	"drover/worker/records"
)

// planVolumes plans the directories of a spec's volumes. It changes nothing. incoming says that their files come with a
// migration; before is the place of the workload's last tree here, whose files are still there.
func planVolumes(s workload.Spec, incoming bool, before records.Place) ([]volumes.Volume, error) {
	var all []volumes.Volume
	var table mounts.Table
	if len(s.Volumes) > 0 {
		table, _ = mounts.Own() // without the mount table, HasData checks less
	}
	for _, v := range s.Volumes {
		vol := volumes.Volume{Volume: v}
		if i := slices.IndexFunc(before.Volumes, func(b volumes.Volume) bool { return b.Host == v.Host }); i >= 0 {
			vol = before.Volumes[i]
			vol.Volume = v
		} else if s.Traits().Sandboxed || incoming { // an adopted tree already runs on what is there
			if err := fstab.Check(v.Host); err != nil {
				return nil, errs.Wrap(err, "volume %s", v.Host)
			}
		}
		var err error
		if incoming {
			vol, err = planIncoming(s, vol, before.CommonVolumes)
		} else {
			err = inspectVolume(s, &vol, false)
		}
		if err != nil {
			return nil, err
		}
		if m, ok := table.At(mounts.Resolve(v.Host)); ok && m.FSType != "tmpfs" && vol.IsDataInPlace() {
			vol.On = m.Mountpoint
		}
		all = append(all, vol)
	}
	return all, nil
}

// planIncoming plans one volume of a tree that arrives with a migration. c may be nil.
func planIncoming(s workload.Spec, v volumes.Volume, c *volumes.Common) (volumes.Volume, error) {
	if !v.Shared && c.Awaits(v.Host) { // another member of the set may be replacing the directory right now: do not look at it
		return volumes.Volume{Volume: v.Volume, Brought: true, Inner: true}, nil
	}
	switch err := inspectVolume(s, &v, true); {
	case err != nil || v.Shared:
		return v, err
	case v.File:
		return volumes.IncomingFile(v.Volume)
	}
	return volumes.Incoming(v.Volume, s.Volumes)
}

// inspectVolume checks a volume's path on this host, and sets v.File if it is a single file. For a volume that is yet
// to be received, the caller's v.File is kept.
func inspectVolume(s workload.Spec, v *volumes.Volume, incoming bool) error {
	info, err := os.Lstat(v.Host)
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return errs.New(errs.Failed, "volume %s of service %s: %w", v.Host, s.Name, err)
	case err != nil && v.Shared:
		return errs.New(errs.NotFound, "shared volume %s of service %s is not on this host", v.Host, s.Name).WithNext("mount it here as on the other hosts")
	case err != nil:
	case incoming && !v.Shared:
		if !v.File && !info.IsDir() {
			return errs.New(errs.Refused, "volume %s of service %s is not a directory on this host", v.Host, s.Name).WithNext("move it away")
		}
	case !info.IsDir() && !info.Mode().IsRegular():
		return errs.New(errs.Refused, "volume %s of service %s is not a directory on this host, nor a regular file", v.Host, s.Name).
			WithNext("for a symbolic link, name what it leads to, or the directory that it is in")
	case v.File != !info.IsDir():
		*v = volumes.Volume{Volume: v.Volume, File: !info.IsDir()}
	}
	if !v.File || v.Shared {
		return nil
	}
	for _, other := range s.Volumes {
		if other != v.Volume && !other.Shared && (mounts.Below(mounts.Resolve(other.Host), mounts.Resolve(v.Host)) || volumes.InFamily(other.Host, v.Host)) {
			return errs.New(errs.Invalid, "service %s: the file %s moves with volume %s already", s.Name, v.Host, other.Host).WithNext("name only one of the two")
		}
	}
	return nil
}

// Awaited returns the value of Plan's argument before for an incoming workload. files are the workload's volumes that
// are single files. c describes the volumes that it has in common with other members of its set, and may be nil.
func Awaited(files []string, c *volumes.Common) records.Place {
	p := records.Place{CommonVolumes: c}
	for _, file := range files {
		p.Volumes = append(p.Volumes, volumes.Volume{Host: file, File: true})
	}
	return p
}

// ReceiveVolumes makes the directories that r's volumes are received in. save is called before anything is done that r
// does not list yet.
func (h *Host) ReceiveVolumes(r *records.Record, save func() error) error {
	for _, v := range volumes.OuterFirst(r.Place.Volumes) {
		if v.Shared {
			continue
		}
		if other := h.UserOf(r.Spec.Name, v.Host); other != "" {
			return errVolumeTaken(v.Host, other)
		}
		if err := h.ReceiveVolume(r.Spec.Name, &r.Place, v, save); err != nil {
			return err
		}
	}
	return nil
}

func errVolumeTaken(dir, other string) error {
	return errs.New(errs.Conflict, "volume %s is also service %s's on this host", dir, other).
		WithNext("move one of the two elsewhere, or mark the volume :shared if every host sees the same files")
}

// ReceiveVolume makes the directory that one volume is received in.
func (h *Host) ReceiveVolume(workload string, p *records.Place, v *volumes.Volume, save func() error) error {
	if v.SetAside != "" {
		if err := h.Asides.note(workload, *v); err != nil {
			return err
		}
	}
	if err := mkdirs(p, filepath.Dir(v.Host), 0o755); err != nil {
		return errs.New(errs.Failed, "make the directory above volume %s: %w", v.Host, err)
	}
	err := v.Receive()
	if errors.Is(err, unix.EXDEV) && !v.File { // a directory of an overlay's lower layer cannot be renamed
		if err = v.StayWithin(); err != nil {
			return err
		}
		if err = errors.Join(h.Asides.note(workload, *v), save()); err != nil {
			return err
		}
		err = v.Receive()
	}
	if v.SetAside != "" { // another workload's Asides.Prune may have dropped the entry before the rename
		err = errors.Join(err, h.Asides.note(workload, *v))
	}
	return err
}

// makeVolumes makes the directories of volumes that are not there. They belong to the user who runs the workload.
func makeVolumes(p *records.Place, s workload.Spec) error {
	for _, v := range p.Volumes {
		if files.Exists(v.At()) || v.File && v.Found {
			continue
		}
		if v.File {
			if err := v.MakeFile(); err != nil {
				return errs.New(errs.Failed, "make volume %s of service %s: %w", v.Host, s.Name, err)
			}
			continue
		}
		made := len(p.Made)
		if err := mkdirs(p, v.At(), 0o755); err != nil {
			return errs.New(errs.Failed, "make volume %s of service %s: %w", v.At(), s.Name, err)
		}
		if len(p.Made) == made {
			continue
		}
		uid, gid, err := accounts.NumericIDs(s.User)
		if err == nil {
			err = volumes.Give(v.At(), uid, gid)
		}
		if err != nil {
			return errs.New(errs.Failed, "give volume %s to the user of service %s: %w", v.At(), s.Name, err)
		}
	}
	return nil
}

// leaveVolumes removes the volumes of a tree that has moved away, and restores what they replaced. It renames directories
// that predate drover, and leaves those that another workload uses.
func (h *Host) leaveVolumes(s workload.Spec, p records.Place) (all error) {
	for _, v := range inLeavingOrder(p, p.Volumes) {
		if v.Shared {
			continue
		}
		if other := h.UserOf(s.Name, v.Host); other != "" {
			h.Log.Warn("a volume's files stay: another workload uses them", "volume", v.Host, "workload", s.Name, "other", other)
			continue
		}
		all = errors.Join(all, LinksOn(h).TakeBack(LinksTo(v.Host)), h.leaveVolume(s.Name, p, v, p.Volumes))
	}
	return all
}

// inLeavingOrder returns first the volumes of p that are removed, and then those that are renamed, outer ones first. A
// renamed directory takes along what is in it.
func inLeavingOrder(p records.Place, all []volumes.Volume) []volumes.Volume {
	var removed, renamed []volumes.Volume
	for _, v := range volumes.OuterFirst(all) {
		if v.Brought && !v.Earlier || slices.Contains(p.Made, v.Host) {
			removed = append(removed, *v)
		} else {
			renamed = append(renamed, *v)
		}
	}
	return append(removed, renamed...)
}

// leaveVolume removes one volume of a place. leaving are all volumes that leave with it.
func (h *Host) leaveVolume(name string, p records.Place, v volumes.Volume, leaving []volumes.Volume) error {
	inBrought := slices.ContainsFunc(leaving, func(outer volumes.Volume) bool {
		return outer.Brought && mounts.Below(mounts.Resolve(outer.Host), mounts.Resolve(v.Host))
	})
	switch {
	case v.Staged != "":
		return volumes.RemoveAll(v.Staged)
	case v.Brought:
		if err := v.PutBack(); err != nil || !v.Earlier || v.Inner {
			return err
		}
	case v.File && v.Found && mounts.Below("/run", v.Host): // a pid file that stayed would name an unrelated process
		return v.RemoveFamily()
	case inBrought: // it goes with that, and the host's own files come back here
		return nil
	case slices.Contains(p.Made, v.Host):
		return volumes.RemoveAll(v.Host)
	}
	OutdatedOn(h).leave(name, v, leaving)
	return nil
}

// SharedWith returns a note for each private volume that another local workload also uses.
func (h *Host) SharedWith(s workload.Spec) (notes []string) {
	for _, v := range s.Volumes {
		if other := h.UserOf(s.Name, v.Host); other != "" && !v.Shared {
			notes = append(notes, "volume "+v.Host+" is also service "+other+"'s: they can move only together, unless it is :shared")
		}
	}
	return notes
}

// UserOf returns another local workload whose volumes overlap path (volumes.Meets), or "". Exited workloads count,
// because their files still matter.
func (h *Host) UserOf(name, path string) string {
	return h.userBesides(name, path, func(records.Record) bool { return false })
}

// UserOutside is Host.UserOf without the named members of the workload's set.
func UserOutside(h *Host, name, path string, members []string) string {
	return h.userBesides(name, path, func(r records.Record) bool { return slices.Contains(members, r.Spec.Name) })
}

// userBesides is UserOf without the workloads that skip selects.
func (h *Host) userBesides(name, path string, skip func(records.Record) bool) string {
	table, err := mounts.Own()
	if err != nil {
		h.Log.Warn("cannot read the mounts; comparing volumes by path only", "error", err)
	}
	for _, other := range h.Store.Others(name) {
		if !skip(other) && volumes.Meets(table, other.Spec, path) {
			return other.Spec.Name
		}
	}
	return ""
}

// OwnVolumes plans the volumes of a running tree, whose directories must exist. before is the place of the workload's
// previous tree here.
func OwnVolumes(s workload.Spec, before records.Place) ([]volumes.Volume, error) {
	for _, v := range s.Volumes {
		if !files.Exists(v.Host) && !slices.ContainsFunc(before.Volumes, func(b volumes.Volume) bool { return b.File && b.Host == v.Host }) {
			return nil, errs.New(errs.NotFound, "there is no directory or file %s on this host, which is to be a volume of service %s", v.Host, s.Name).
				WithNext("create it there; if it has stayed on a former host, copy it from there, or move the service back first")
		}
	}
	return planVolumes(s, false, before)
}

// HasData is CheckData for a tree whose volumes drover mounts. Those include shared ones and single files, which have no
// recorded identity: it fails if one is gone, or is empty and on another mount than before.
func HasData(r records.Record) error {
	table, err := mounts.Own()
	if err != nil {
		return err
	}
	for _, v := range r.Place.Volumes {
		now, _ := table.At(mounts.Resolve(v.Host))
		if now == nil || now.FSType == "tmpfs" || v.Found && v.On == "" || !slices.ContainsFunc(r.Spec.Volumes, func(s workload.Volume) bool { return s.Host == v.Host }) {
			continue
		}
		moved := v.On != "" && now.Mountpoint != v.On
		if !files.Exists(v.Host) && (moved || !v.Found) || moved && isEmpty(v.Host) {
			return errs.New(errs.Refused, "its volume %s is missing, or its file system is not mounted", v.Host).
				WithNext("mount it; to start without its files, make that directory with a file in it")
		}
	}
	return CheckData(r)
}

func isEmpty(dir string) bool {
	f, err := os.Open(dir)
	if err != nil {
		return false
	}
	defer f.Close()
	names, _ := f.Readdirnames(1)
	return len(names) == 0
}

// RenewVolumes brings r's volumes up to date for a new tree. A reboot or a service manager may have removed a directory
// or made it anew; it is then the host's own.
func RenewVolumes(r *records.Record) {
	r.Place.Volumes = slices.Clone(r.Place.Volumes)
	for i, v := range r.Place.Volumes {
		if !v.Dir.IsZero() && v.Replaced() {
			v = volumes.Volume{Volume: v.Volume, File: v.File, Data: v.DataIdentity(), On: v.On}
		}
		r.Place.Volumes[i] = renewData(r.Spec, v)
	}
	gone := func(v workload.Volume) bool {
		return v.Found && !slices.ContainsFunc(volumes.Members(v.Host), files.Exists)
	}
	r.Spec.Volumes = slices.DeleteFunc(slices.Clone(r.Spec.Volumes), gone)
	r.Place.Volumes = slices.DeleteFunc(r.Place.Volumes, func(v volumes.Volume) bool { return gone(v.Volume) })
}

// MayReplace refuses to replace a directory that others use with a discovered volume, which no user asked for.
func (h *Host) MayReplace(ctx context.Context, v workload.Volume) error {
	if !v.Found || h.Vacant == nil {
		return nil
	}
	return h.Vacant(ctx, v.Host)
}
