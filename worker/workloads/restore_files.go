package workloads

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/workload"
	"drover/worker/keeper"
	"drover/worker/mirror"
	"drover/worker/mounts"
	"drover/worker/volumes"
)

// A restore copies a checkpoint's files into the workload's directories, after setting their content aside as a
// migration does. If the restore fails or its worker dies, all of that is undone. The record lists what is set aside
// before anything is renamed.

// restoring is what to undo if a restore does not finish.
type restoring struct {
	Before record     `json:"before"` // the workload's previous record
	Files  []replaced `json:"files,omitempty"`
}

// replaced is a directory that gets files of a checkpoint.
type replaced struct {
	Number int `json:"number"` // of the copy
	volumes.Volume
}

// bringFiles puts the files of a checkpoint in place. Directories that hold the same files already are left as they
// are.
func (h *Host) bringFiles(ctx context.Context, r *record, u *undo, from *checkpointDir, m manifest) error {
	files, err := h.planFiles(ctx, *r, from, m)
	if err != nil || len(files) == 0 {
		return err
	}
	e := h.entry(r.Spec.Name)
	r.Restoring = &restoring{Before: r.Restoring.Before, Files: files}
	r.Place.Volumes = slices.Clone(r.Place.Volumes)
	save := func() error { return h.put(e, *r) }
	u.add(func(context.Context) error { return h.takeFilesBack(*r) })
	if err := save(); err != nil {
		return err
	}
	for i := range files {
		f := &files[i]
		if err := h.receiveVolume(r.Spec.Name, &r.Place, &f.Volume, save); err != nil {
			return err
		}
		if f.Number != outputVolume && f.Number != rootVolume {
			r.Place.Volumes[f.Number] = f.after(r.Place.Volumes[f.Number])
		}
	}
	if err := save(); err != nil { // record drover's directories before filling them
		return err
	}
	return copyBack(ctx, from, files)
}

// after returns a volume's record once it holds the checkpoint's files; was is its previous record. It keeps the
// original SetAside, so that the host gets its own files back when the workload leaves, not the workload's older ones.
func (f replaced) after(was volumes.Volume) volumes.Volume {
	v := f.Volume
	if was.Brought && was.Within == v.Within {
		v.SetAside, v.Was = was.SetAside, was.Was
	}
	return v
}

// planFiles lists the directories that are to get files of a checkpoint, outer ones first. It changes nothing.
func (h *Host) planFiles(ctx context.Context, r record, from *checkpointDir, m manifest) (files []replaced, err error) {
	if err := h.checkOutsideVolumes(from.path(), r); err != nil {
		return nil, err
	}
	nested := slices.ContainsFunc(r.Spec.Volumes, func(v workload.Volume) bool { return volumes.IsInner(v, r.Spec.Volumes) })
	disks := map[uint64]int64{} // free bytes per device, minus planned copies
	for _, c := range m.Copies {
		alone := !nested || c.Volume == outputVolume // else it may be set aside with another one
		if alone && h.hasCopied(ctx, r, from, c) {
			continue
		}
		f := replaced{Number: c.Volume}
		switch c.Volume {
		case rootVolume:
			f.Volume, err = volumes.Incoming(workload.Volume{Host: r.Place.Root, Inside: "/"}, nil)
		case outputVolume:
			f.Volume, err = volumes.Incoming(workload.Volume{Host: h.store.output(r.Spec.Name), Inside: keeper.OutputInside}, nil)
		default:
			v := r.Spec.Volumes[c.Volume]
			if other := h.user(r.Spec.Name, v.Host); other != "" {
				return nil, errs.New(errs.Conflict, "volume %s is also workload %s's on this host, which would lose its files", v.Host, other).
					WithNext("restore it on another host, or remove the other one with `drover rm %s`", other)
			}
			if err := h.mayReplace(ctx, v); err != nil {
				return nil, err
			}
			f.Volume, err = volumes.Incoming(v, r.Spec.Volumes)
		}
		if err != nil {
			return nil, err
		}
		if err := takeRoom(disks, f.Host, c.Bytes); err != nil {
			return nil, err
		}
		files = append(files, f)
	}
	slices.SortStableFunc(files, func(a, b replaced) int { return cmp.Compare(mounts.Resolve(a.Host), mounts.Resolve(b.Host)) })
	return files, nil
}

// takeRoom subtracts need from the free space of dir's disk, and fails if there is too little.
func takeRoom(disks map[uint64]int64, dir string, need int64) error {
	for !isThere(dir) {
		dir = filepath.Dir(dir)
	}
	var st unix.Stat_t
	if err := unix.Stat(dir, &st); err != nil {
		return &os.PathError{Op: "look at", Path: dir, Err: err}
	}
	if _, known := disks[st.Dev]; !known {
		free, err := freeAt(dir)
		if err != nil {
			return err
		}
		disks[st.Dev] = free
	}
	if free := disks[st.Dev]; need > free {
		return errs.New(errs.Refused, "the checkpoint's files need %s in %s, and %s are free", megabytes(need), dir, megabytes(free)).
			WithNext("free some there: what is there now is kept")
	}
	disks[st.Dev] -= need
	return nil
}

// hasCopied reports whether a workload's directory already matches the checkpoint's copy. It returns false on any
// error.
func (h *Host) hasCopied(ctx context.Context, r record, from *checkpointDir, c fileCopy) bool {
	if c.SHA256 == "" { // a restore point: comparing would be slower than copying
		return false
	}
	now, err := h.filesOf(r, c.Volume)
	if err != nil {
		return false
	}
	defer now.Dir.Close()
	dir, err := from.openCopy(c.Volume)
	if err != nil {
		return false
	}
	defer dir.Close()
	was, _, err1 := mirror.Fingerprint(ctx, mirror.Volume{Dir: dir, Skip: nothing}, mirror.Names)
	is, _, err2 := mirror.Fingerprint(ctx, now, mirror.Names)
	if err1 != nil || err2 != nil || is != was {
		return false
	}
	is, _, err = mirror.Fingerprint(ctx, now, mirror.All)
	return err == nil && is == c.SHA256
}

// copyBack fills the directories from their copies.
func copyBack(ctx context.Context, from *checkpointDir, files []replaced) error {
	var all []mirror.Volume
	defer func() { closeAll(all) }()
	for _, f := range files {
		dir, err := from.openCopy(f.Number)
		if err != nil {
			return err
		}
		all = append(all, mirror.Volume{Number: f.Number, Dir: dir, Skip: nothing, Key: from.key})
	}
	return copyOnce(ctx, all, func(in io.Reader) error {
		return mirror.Apply(ctx, in, func(v mirror.Copy) (mirror.Volume, error) {
			i := slices.IndexFunc(files, func(f replaced) bool { return f.Number == v.Number })
			dir, err := files[i].OpenDir()
			if v.Number == rootVolume {
				return rootFiles(dir), err
			}
			return mirror.Volume{Dir: dir, Skip: volumes.Own}, err
		})
	})
}

// takeFilesBack removes the files that a restore has brought, and puts back what it has set aside. The tree must be
// dead. It may be repeated.
func (h *Host) takeFilesBack(r record) (all error) {
	for _, f := range slices.Backward(r.Restoring.Files) {
		all = errors.Join(all, f.PutBack())
	}
	h.removeMade(r.Spec.Name, r.Place)
	return errors.Join(all, h.forgetAsides())
}

// undoRestore undoes a restore whose worker has died.
func (h *Host) undoRestore(ctx context.Context, e *entry, r record) error {
	s := r.Spec
	if r.Boot != h.boot {
		s.Address = "" // released by the reboot, and possibly reused
	}
	if err := errors.Join(h.tearDown(ctx, s, r.Place, keepFiles), h.takeFilesBack(r)); err != nil {
		return errs.New(errs.KindOf(err), "undo the restore of workload %s: %w", e.name, err)
	}
	h.log.Warn("a restore was interrupted: the workload's files are as before", "workload", e.name)
	return h.put(e, r.Restoring.Before)
}

// notes tells the user what the restore set aside, and where.
func (r *restoring) notes() (all []string) {
	if r == nil {
		return nil
	}
	for _, f := range r.Files {
		switch {
		case f.SetAside == "" || f.Inner:
		case f.Number == outputVolume:
			all = append(all, "what it had written to its output is in "+f.SetAside)
		default:
			all = append(all, "what was in "+f.Host+" is in "+f.SetAside)
		}
	}
	return all
}
