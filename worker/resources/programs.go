package resources

import (
	"context"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	"drover/worker/files/programs"
	"drover/worker/host/mounts"
	"drover/worker/records"
)

// ProgramTree returns r's tree for package programs.
func ProgramTree(r records.Record) programs.Tree {
	return programs.Tree{Spec: r.Spec, Pid: r.Pid, Pids: r.Pids()}
}

// ForRestore returns the path by which the restore of r's tree reaches a directory of this host. A sandbox may hide it, or
// forbid executing what is in it.
func (h *Host) ForRestore(r records.Record, dir string) string {
	switch {
	case h.Drill:
	case r.Place.PidCounter != 0 && r.Options.Seated:
		return engine.InitRoot + dir
	case r.Options.Seated:
		return proc.Path(os.Getpid(), "root") + dir
	}
	return dir
}

// RefreshPrograms updates the copies of a tree's programs for a checkpoint or restore point, and returns the dump's
// external mounts. Migrations use Supply instead.
func (h *Host) RefreshPrograms(ctx context.Context, r records.Record) ([]string, error) {
	output := h.Store.Output(r.Spec.Name)
	if r.State != workload.Running && r.State != workload.Stopped || !programs.HasStore(output) || GonePid(r.Pid) {
		return nil, nil
	}
	if !r.Spec.Traits().Sandboxed { // the tree keeps using the copies as deleted files
		return nil, programs.Unlink(output)
	}
	external, err := programs.Refresh(ctx, ProgramTree(r), output)
	if err != nil {
		return nil, errs.New(errs.KindOf(err), "look at the programs of service %s: %w", r.Spec.Name, err)
	}
	return external, nil
}

// SweepPrograms removes the copies that a tree does not use.
func (h *Host) SweepPrograms(ctx context.Context, r records.Record) {
	if _, err := h.RefreshPrograms(ctx, r); err != nil {
		h.Log.Warn("copies of programs stay until the workload leaves", "workload", r.Spec.Name, "error", err)
	}
}

// AwaitPrograms creates mount points for incoming programs. used lists the host mounts that the tree has; CRIU would
// not find a mount point in any other.
func (h *Host) AwaitPrograms(r *records.Record, used []string) error {
	if r.Place.Wanted == nil || !r.Spec.Traits().Sandboxed {
		return nil
	}
	table, err := mounts.Own()
	if err != nil {
		return err
	}
	return h.MakeStubs(r, slices.DeleteFunc(slices.Clone(r.Place.Wanted.Programs), func(file string) bool {
		m, ok := table.At(file)
		return ok && r.Spec.SeesMounts() && m.Mountpoint != "/" && !slices.Contains(used, m.Mountpoint)
	}))
}

// MakeStubs creates mount points for copied programs that this host lacks, and records which paths can be covered. A
// stub stays until the last tree that needs it is gone.
func (h *Host) MakeStubs(r *records.Record, paths []string) error {
	if r.Place.Root != "" || len(paths) == 0 { // a root brings its mount points
		r.Place.Covered = paths
		return nil
	}
	h.Peers.mountPoints.Lock()
	defer h.Peers.mountPoints.Unlock()
	root, err := openRoot(r.Spec)
	if err != nil {
		return err
	}
	defer unix.Close(root)
	for _, file := range paths {
		for _, at := range ancestry(file) {
			if (programs.Missing(root, at) || h.needsStub(r.Spec, at)) && !slices.Contains(r.Place.Stubs, at) {
				r.Place.Stubs = append(r.Place.Stubs, at)
			}
		}
	}
	if err := h.Store.Put(*r); err != nil {
		return err
	}
	for _, file := range paths {
		if programs.MakeMountPoint(root, file) {
			r.Place.Covered = append(r.Place.Covered, file)
		}
	}
	return nil
}

// needsStub reports whether another tree with the same root has a stub at that path.
func (h *Host) needsStub(s workload.Spec, at string) bool {
	return h.anyOther(s.Name, func(r records.Record) bool {
		return (r.Alive() || r.State == records.Reserved) && Rootfs(r.Spec) == Rootfs(s) && slices.Contains(r.Place.Stubs, at)
	})
}

// RemoveStubs removes the stubs of a tree that has exited or moved away.
func (h *Host) RemoveStubs(s workload.Spec, p records.Place) {
	if len(p.Stubs) == 0 {
		return
	}
	h.Peers.mountPoints.Lock()
	defer h.Peers.mountPoints.Unlock()
	h.Store.Change(s.Name, func(r *records.Record) { r.Place.Stubs = nil }) // otherwise, of two trees that leave at once, each would keep the stubs for the other
	root, err := openRoot(s)
	if err != nil {
		return // the root is gone, and the stubs with it
	}
	defer unix.Close(root)
	for _, at := range slices.Backward(p.Stubs) {
		if !h.needsStub(s, at) && !h.mountsAt(s.Name, filepath.Join(Rootfs(s), at)) {
			programs.RemoveStub(root, at)
		}
	}
}
