package doctor

import (
	"context"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/files/programs"
	"drover/worker/host/mounts"
)

// markPrograms marks the executables and libraries that a move can copy to a target which lacks them. It also records
// those that an earlier move has copied here, and those that were deleted.
func (src *filesSource) markPrograms() error {
	t := programs.Tree{Spec: src.tree.Spec, Pid: src.tree.Procs[0].Pid, Pids: src.tree.Pids()}
	if !src.tree.Spec.Traits().Sandboxed || !src.tree.Inv.OwnMountNS {
		src.markAdoptedPrograms(t)
		return nil
	}
	table, err := mounts.Of(strconv.Itoa(t.Pid))
	if err != nil {
		return err
	}
	bound := programs.Bound(table)
	src.tree.Inv.Copies = src.tree.Inv.Copies || len(bound) > 0
	if !t.OneNamespace() {
		src.copiesStuck = src.tree.Inv.Copies
		return nil
	}
	for path := range bound { // it may not be running just now
		var st unix.Stat_t
		if link := proc.Path(t.Pid, "root") + path; unix.Stat(link, &st) == nil {
			src.keep(link, path, st, fileOpening{Mapped: true})
		}
	}
	for path, f := range src.files {
		_, inVolume := check.VolumeOf(src.tree.Spec, path)
		m, _ := table.At(path)
		f.Bound = bound[path] != ""
		f.Program = f.Bound || !inVolume && isProgram(f) && m != nil && m.Mountpoint != path
		f.InPoints = f.Program
		src.files[path] = f
	}
	src.namelessPrograms(t)
	return nil
}

// markAdoptedPrograms is markPrograms for a tree whose mount namespace drover has not made. After a move, such a tree
// has the copied programs open as deleted files.
func (src *filesSource) markAdoptedPrograms(t programs.Tree) {
	copied := !src.tree.HasOwnMounts() && src.tree.Spec.Traits().Restarts && t.OneNamespace()
	for path, f := range src.files {
		_, inVolume := check.VolumeOf(src.tree.Spec, path)
		f.InPoints = !src.tree.HasOwnMounts() && !inVolume && isProgram(f)
		f.Lent = f.InPoints && copied
		src.files[path] = f
	}
	if copied {
		src.namelessPrograms(t)
		src.tree.Inv.Lends, src.tree.Inv.Copies = src.tree.Inv.Copies, false
	}
}

// comesWith reports whether a file is copied if the target's differs.
func comesWith(f workerapi.File) bool { return f.Program || f.Lent }

func isProgram(f workerapi.File) bool { return !f.Append && programs.Is(f.Path, f.Mode, f.Size) }

// namelessPrograms moves deleted executables and libraries from the lists of deleted files to Inventory.Nameless.
// drover copies them itself, so CRIU's limits do not apply.
func (src *filesSource) namelessPrograms(t programs.Tree) {
	if len(src.deleted)+len(src.unlinked) == 0 {
		return
	}
	for _, n := range t.Use().Nameless {
		if n.Path != programs.Detached && len(src.tree.Inv.Nameless) < check.MaxFiles {
			src.tree.Inv.Nameless = append(src.tree.Inv.Nameless, n.Path)
		}
	}
	slices.Sort(src.tree.Inv.Nameless)
	comes := func(f deletedFile) bool { return slices.Contains(src.tree.Inv.Nameless, f.path) }
	for _, f := range src.deleted {
		if comes(f) {
			src.largestProgram = max(src.largestProgram, f.size)
		}
	}
	src.tree.Inv.Copies = src.tree.Inv.Copies || src.largestProgram > ghostMost || slices.ContainsFunc(src.unlinked, comes)
	src.deleted, src.unlinked = slices.DeleteFunc(src.deleted, comes), slices.DeleteFunc(src.unlinked, comes)
}

// isCopy reports whether an open file is a program that an earlier move has copied here, and that is not mounted over
// its original path.
func (src *filesSource) isCopy(path string, st unix.Stat_t) bool {
	return src.tree.Spec.Traits().Sandboxed && st.Mode&unix.S_IFMT == unix.S_IFREG &&
		(path == programs.Detached || mounts.Below(programs.Inside, path))
}

// CheckPrograms reports the programs that are copied to any target. It returns the ghost limit for when CRIU must
// save them instead, in a checkpoint.
func (src *filesSource) CheckPrograms(f *check.Findings) (ghostLimit uint32) {
	if src.copiesStuck {
		f.Refuse("files", "start it anew, with this host's programs", "it has programs of another host, and several mount namespaces")
	}
	if len(src.tree.Inv.Nameless) > 0 {
		f.OK("files", "programs and libraries that were replaced or deleted here come along: %s", check.Some(src.tree.Inv.Nameless))
	}
	if src.largestProgram <= ghostDefault {
		return 0
	}
	return uint32((min(src.largestProgram, ghostMost) + check.Mebibyte) / check.Mebibyte * check.Mebibyte)
}

// lacking returns the tree's programs that this host does not have as they are on the source, and their size.
func (dst *filesTarget) lacking(inv workerapi.Inventory) (paths []string, bytes int64) {
	for _, want := range inv.Files {
		have, here := dst.Files[want.Path]
		if c := compare(inv, want, have, here); comesWith(want) && (c.differs != "" || c.unread) {
			paths, bytes = append(paths, want.Path), bytes+want.Size
		}
	}
	return paths, bytes
}

// checkPrograms reports which programs will be copied to this host, and returns their paths.
func (dst *filesTarget) checkPrograms(f *check.Findings, inv workerapi.Inventory) []string {
	paths, bytes := dst.lacking(inv)
	if len(paths) > 0 && dst.hasSpaceFor(f, "its programs and libraries", bytes) {
		f.OK("files", "programs and libraries that differ or lack here come along (%d, %d MiB): %s",
			len(paths), (bytes+check.Mebibyte-1)/check.Mebibyte, check.Some(paths))
	}
	return paths
}

// hasSpaceFor reports whether that many bytes fit into the worker's state directory, and adds a refusal if not.
func (dst *filesTarget) hasSpaceFor(f *check.Findings, what string, bytes int64) bool {
	fits := dst.DiskFree >= bytes+check.DiskReserve
	if !fits {
		f.Refuse("disk", "free some there", "%d MiB free in the worker's state directory, %d MiB are needed for %s",
			dst.DiskFree/check.Mebibyte, (bytes+check.DiskReserve)/check.Mebibyte, what)
	}
	return fits
}

// orRun returns the alternative fix for a differing program of an adopted tree.
func orRun(inv workerapi.Inventory, want workerapi.File) string {
	if inv.Spec.Traits().Sandboxed || !isProgram(want) {
		return ""
	}
	return ", or start the service with `drover run NAME -- COMMAND`: programs do not come along with a service that has made mounts of its own"
}

// wantedPrograms returns the programs or the root that this host needs from a tree's source, or nil. It decides as CheckFiles
// and CheckRoot do.
func wantedPrograms(ctx context.Context, inv workerapi.Inventory, digests *DigestCache) (w *workerapi.Wanted, err error) {
	if takesRoot(inv) {
		w = &workerapi.Wanted{Root: true}
		for _, f := range inv.Files {
			if f.Bound && !inv.Cold { // the root has another file beneath it
				w.Programs = append(w.Programs, f.Path)
			}
		}
		return w, nil
	}
	if inv.Cold {
		return nil, nil
	}
	inv.Files = slices.DeleteFunc(slices.Clone(inv.Files), func(f workerapi.File) bool { return !comesWith(f) })
	dst := filesTarget{Files: map[string]workerapi.File{}, Dirs: map[string]bool{}}
	if err := dst.inspectFiles(ctx, inv, digests); err != nil {
		return nil, err
	}
	if paths, _ := dst.lacking(inv); len(paths)+len(inv.Nameless) > 0 || inv.Copies || inv.Lends {
		w = &workerapi.Wanted{Programs: paths}
	}
	return w, nil
}
