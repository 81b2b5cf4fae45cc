package snapshot

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/model/restart"
	"drover/internal/model/workload"
	"drover/worker/files"
	"drover/worker/files/mirror"
	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
	"drover/worker/keeper"
	"drover/worker/records"
	"drover/worker/resources"
)

// A restore copies a checkpoint's files into the workload's directories, after setting their content aside as a
// migration does. If the restore fails or its worker dies, all of that is undone. The record lists what is set aside
// before anything is renamed.

// claim records the tree's place, and settles which of its volumes other members of its set bring.
func (x Restoration) claim(ctx context.Context, r *records.Record) error {
	if err := x.Host.Claim(r); err != nil {
		return err
	}
	m := x.Manifest
	if err := x.Set.Divide(ctx, volumes.MemberOf(r.Spec, "").Dirs, cmp.Or(m.Instant, m.Made), m.FilesOnly); err != nil {
		return err
	}
	r.Place.Volumes = slices.Clone(r.Place.Volumes)
	for i, v := range r.Place.Volumes {
		if x.Set.Awaits(v.Host) {
			r.Place.Volumes[i] = volumes.Volume{Volume: v.Volume, Brought: true, Inner: true, On: v.On}
		}
	}
	return nil
}

// bringCopies puts the checkpoint's copies of directories in place.
func (x Restoration) bringCopies(ctx context.Context, r *records.Record, u *resources.Undo) error {
	if len(x.Manifest.Copies) == 0 {
		return nil
	}
	planned, err := x.planFiles(ctx, *r)
	if err != nil || len(planned) == 0 {
		return err
	}
	r.Restoring = &records.Restoring{Before: r.Restoring.Before, Files: planned}
	r.Place.Volumes = slices.Clone(r.Place.Volumes)
	save := func() error { return x.Host.Store.Put(*r) }
	restoring := r.Restoring // later steps replace it
	u.Add(func(context.Context) error {
		r.Restoring = restoring
		if r.Pid != 0 && !x.Host.Drill { // the tree has run
			if err := rescueFiles(x.Host, *r); err != nil {
				return err
			}
		}
		return TakeFilesBack(x.Host, *r)
	})
	if err := save(); err != nil {
		return err
	}
	for i := range planned {
		f := &planned[i]
		if !f.Inner {
			if err := resources.MakeParents(&r.Place, f.Host, x.Manifest.Access); err != nil {
				return err
			}
		}
		if err := x.Host.ReceiveVolume(r.Spec.Name, &r.Place, &f.Volume, save); err != nil {
			return err
		}
		if f.Number != files.Output && f.Number != files.Root {
			r.Place.Volumes[f.Number] = afterRestore(*f, r.Place.Volumes[f.Number])
			r.Place.Volumes[f.Number].Earlier = hadOwnCopy(r.Restoring.Before, f.Host)
		}
	}
	if err := save(); err != nil { // record drover's directories before filling them
		return err
	}
	if err := copyBack(ctx, x.From, planned); err != nil || x.Host.Drill {
		return err
	}
	for _, f := range planned { // a database does not flush again what it has flushed on its former host
		if err := f.Sync(); err != nil {
			return err
		}
	}
	return nil
}

// keepFiles is called before a tree may write to the files that a restore has brought. If the worker dies from here on,
// and its successor finds no tree, the workload is lost on this host, and those files stay.
func (x Restoration) keepFiles(r *records.Record, u *resources.Undo) error {
	if r.Restoring == nil || x.Host.Drill {
		return nil
	}
	undoable := *r
	lost := *r
	lost.Restoring = nil
	lost.Started = time.Now().UTC()
	lost.Apply(r.Boot, restart.LostInReboot{Now: lost.Started})
	u.Add(func(context.Context) error { return x.Host.Store.Put(undoable) })
	r.Restoring = &records.Restoring{Before: lost}
	return x.Host.Store.Put(*r)
}

// planFiles lists the directories that are to get files of a checkpoint, outer ones first. It changes nothing.
func (x Restoration) planFiles(ctx context.Context, r records.Record) (planned []records.Replaced, err error) {
	if err := CheckOutsideVolumes(x.Host, x.From.Path(), r); err != nil {
		return nil, err
	}
	nested := slices.ContainsFunc(r.Spec.Volumes, func(v workload.Volume) bool { return volumes.IsInner(v, r.Spec.Volumes) })
	disks := map[uint64]int64{} // free bytes per device, minus planned copies
	for _, c := range x.Manifest.Copies {
		alone := !nested || c.Volume == files.Output // else it may be set aside with another one
		if c.ofManager() || alone && x.hasCopied(ctx, r, c) {
			continue
		}
		f := records.Replaced{Number: c.Volume}
		switch c.Volume {
		case files.Root:
			f.Volume, err = volumes.Incoming(workload.Volume{Host: r.Place.Root, Inside: "/"}, nil)
		case files.Output:
			f.Volume, err = volumes.Incoming(workload.Volume{Host: x.Host.Store.Output(r.Spec.Name), Inside: keeper.OutputInside}, nil)
		default:
			v := r.Spec.Volumes[c.Volume]
			if x.Set.Awaits(v.Host) {
				continue
			}
			if other := resources.UserOutside(x.Host, r.Spec.Name, v.Host, x.Set.Names()); other != "" {
				return nil, errs.New(errs.Conflict, "volume %s is also service %s's on this host, which would lose its files", v.Host, other).
					WithNext("restore it on another host, or remove the other one with `drover rm %s`; if they are a set, stop all members and recover that", other)
			}
			if err := x.Host.MayReplace(ctx, v); err != nil {
				return nil, err
			}
			if c.File {
				f.Volume, err = volumes.IncomingFile(v)
			} else {
				f.Volume, err = volumes.Incoming(v, r.Spec.Volumes)
			}
		}
		if err != nil {
			return nil, err
		}
		if err := takeSpace(disks, f.Host, c.Bytes); err != nil {
			return nil, err
		}
		planned = append(planned, f)
	}
	slices.SortStableFunc(planned, func(a, b records.Replaced) int { return cmp.Compare(mounts.Resolve(a.Host), mounts.Resolve(b.Host)) })
	return planned, nil
}

// hasCopied reports whether a workload's directory already matches the checkpoint's copy. It returns false on any
// error.
func (x Restoration) hasCopied(ctx context.Context, r records.Record, c fileCopy) bool {
	if c.SHA256 == "" { // a restore point: comparing would be slower than copying
		return false
	}
	d, _ := x.Driver.Inspector.Files(x.Host, r).Find(c.Volume)
	now, err := d.Open()
	if err != nil {
		return false
	}
	defer now.Dir.Close()
	dir, err := x.From.openCopy(c.Volume)
	if err != nil {
		return false
	}
	defer dir.Close()
	was, _, err1 := mirror.Fingerprint(ctx, mirror.Volume{Dir: dir, Skip: files.Nothing}, mirror.Names)
	is, _, err2 := mirror.Fingerprint(ctx, now, mirror.Names)
	if err1 != nil || err2 != nil || is != was {
		return false
	}
	is, _, err = mirror.Fingerprint(ctx, now, mirror.All)
	return err == nil && is == c.SHA256 && unix.Syncfs(int(now.Dir.Fd())) == nil // they may just have been copied here
}

// afterRestore returns a volume's record once it holds the checkpoint's files; was is its previous record. It keeps the
// original SetAside, so that the host gets its own files back when the workload leaves, not the workload's older ones.
func afterRestore(f records.Replaced, was volumes.Volume) volumes.Volume {
	v := f.Volume
	if was.Brought && was.File && v.File {
		v.Within = was.Within
		v.SetAside = was.SetAside
	} else if was.Brought && was.Within == v.Within {
		v.SetAside = was.SetAside
		v.Was = was.Was
	}
	return v
}

// hadOwnCopy reports whether what a restore keeps set aside for a volume is an earlier state of the workload's files, and not
// the host's own. before is the record that the restore replaces.
func hadOwnCopy(before records.Record, dir string) bool {
	return before.Listed() && slices.ContainsFunc(before.Place.Volumes, func(v volumes.Volume) bool {
		return v.Host == dir && (!v.Brought || v.Earlier)
	})
}

// takeSpace subtracts need from the free space of dir's disk, and fails if there is too little.
func takeSpace(disks map[uint64]int64, dir string, need int64) error {
	for !files.Exists(dir) {
		dir = filepath.Dir(dir)
	}
	var st unix.Stat_t
	if err := unix.Stat(dir, &st); err != nil {
		return &os.PathError{Op: "look at", Path: dir, Err: err}
	}
	if _, known := disks[st.Dev]; !known {
		free, err := files.FreeAt(dir)
		if err != nil {
			return err
		}
		disks[st.Dev] = free
	}
	if free := disks[st.Dev]; need > free {
		return errs.New(errs.Refused, "the checkpoint's files need %s in %s, and %s are free", files.Megabytes(need), dir, files.Megabytes(free)).
			WithNext("free some there: what is there now is kept")
	}
	disks[st.Dev] -= need
	return nil
}

// copyBack fills the directories from their copies.
func copyBack(ctx context.Context, from *Dir, planned []records.Replaced) error {
	var all []mirror.Volume
	defer func() { files.CloseAll(all) }()
	for _, f := range planned {
		v, err := from.source(f.Number)
		if err != nil {
			return err
		}
		all = append(all, v)
	}
	open := func(v mirror.Copy) (mirror.Volume, error) {
		i := slices.IndexFunc(planned, func(f records.Replaced) bool { return f.Number == v.Number })
		d := files.OfVolume(v.Number, planned[i].Volume)
		if v.Number == files.Root {
			d.Skip = nil
			d.About = mirror.Root
		}
		return d.OpenCopy()
	}
	return files.Unpack(ctx, all, open)
}

// rescueFiles sets the volumes of a failed restore aside, because its clients may have been told of writes to them.
func rescueFiles(h *resources.Host, r records.Record) error {
	for _, f := range r.Restoring.Files {
		to := f.RescuePath()
		if to == "" || f.Number == files.Output || !f.File && !files.Exists(f.Host) {
			continue
		}
		if err := errors.Join(f.Rescue(to), h.Asides.Add(r.Spec.Name, f.Host, to)); err != nil {
			return errs.Wrap(err, "set volume %s aside", f.Host)
		}
		h.Log.Warn("a restore has failed after the service has run; its files are set aside", "workload", r.Spec.Name, "dir", to)
	}
	return nil
}

// TakeFilesBack removes the files that a restore has brought, and puts back what it has set aside. The tree must be
// dead. It may be repeated.
func TakeFilesBack(h *resources.Host, r records.Record) (all error) {
	for _, f := range slices.Backward(r.Restoring.Files) {
		if !r.Restoring.Before.Listed() { // else its earlier files need them
			all = errors.Join(all, resources.LinksOn(h).TakeBack(resources.LinksTo(f.Host)))
		}
		all = errors.Join(all, f.PutBack())
	}
	r.Place.Made = slices.DeleteFunc(slices.Clone(r.Place.Made), func(dir string) bool {
		return slices.Contains(r.Restoring.Before.Place.Made, dir) // the next start needs even an empty volume
	})
	h.RemoveMade(r.Spec.Name, r.Place)
	return errors.Join(all, h.Asides.Prune())
}

// asideNotes tells the user what the restore set aside, and where.
func asideNotes(r *records.Restoring) (all []string) {
	if r == nil {
		return nil
	}
	for _, f := range r.Files {
		switch {
		case f.SetAside == "" || f.Inner:
		case f.Number == files.Output:
			all = append(all, "what it had written to its output is in "+f.SetAside)
		default:
			all = append(all, "what was in "+f.Host+" is in "+f.SetAside)
		}
	}
	return all
}
