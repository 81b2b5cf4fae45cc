package doctor

import (
	"context"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
	workerapi "drover/worker/api"
	"drover/worker/internal/doctor/digest"
	"drover/worker/internal/files/programs"
	"drover/worker/internal/host/mounts"
)

// programs marks the program files that can be copied, and notes those that are already copies or were deleted.
func (l *inspection) programs() error {
	t := programs.Tree{Spec: l.spec, Pid: l.procs[0].pid, Pids: l.pids()}
	if !l.spec.Traits().Sandboxed || !l.inv.OwnMountNS {
		l.lentPrograms(t)
		return nil
	}
	seen, err := mounts.Of(strconv.Itoa(t.Pid))
	if err != nil {
		return err
	}
	bound := programs.Bound(seen)
	l.inv.Copies = l.inv.Copies || len(bound) > 0
	if !t.OneNamespace() {
		l.seen.copiesStuck = l.inv.Copies
		return nil
	}
	for path := range bound { // it may not be running just now
		var st unix.Stat_t
		if link := proc.Path(t.Pid, "root") + path; unix.Stat(link, &st) == nil {
			l.keep(link, path, st, opening{mapped: true})
		}
	}
	for path, f := range l.files {
		_, inVolume := volumeOf(l.spec, path)
		m, _ := seen.At(path)
		f.Bound = bound[path] != ""
		f.Program = f.Bound || !inVolume && isProgram(f) && m != nil && m.Mountpoint != path
		f.InPoints = f.Program
		l.files[path] = f
	}
	l.namelessPrograms(t)
	return nil
}

// lentPrograms is programs for a tree whose mounts are not drover's. It has the copies as deleted files.
func (l *inspection) lentPrograms(t programs.Tree) {
	lends := !l.hasOwnMounts() && l.spec.Traits().Restarts && t.OneNamespace()
	for path, f := range l.files {
		_, inVolume := volumeOf(l.spec, path)
		f.InPoints = !l.hasOwnMounts() && !inVolume && isProgram(f)
		f.Lent = f.InPoints && lends
		l.files[path] = f
	}
	if lends {
		l.namelessPrograms(t)
		l.inv.Lends, l.inv.Copies = l.inv.Copies, false
	}
}

// comesWith reports whether a file is copied if the target's differs.
func comesWith(f workerapi.File) bool { return f.Program || f.Lent }

func isProgram(f workerapi.File) bool { return !f.Append && programs.Is(f.Path, f.Mode, f.Size) }

// namelessPrograms notes which of the files that have lost their names are programs.
func (l *inspection) namelessPrograms(t programs.Tree) {
	if len(l.seen.deleted)+len(l.seen.unlinked) == 0 {
		return
	}
	for _, n := range t.Use().Nameless {
		if n.Path != programs.Detached && len(l.inv.Nameless) < maxFiles {
			l.inv.Nameless = append(l.inv.Nameless, n.Path)
		}
	}
	slices.Sort(l.inv.Nameless)
	comes := func(f file) bool { return slices.Contains(l.inv.Nameless, f.path) }
	for _, f := range l.seen.deleted {
		if comes(f) {
			l.seen.largestProgram = max(l.seen.largestProgram, f.size)
		}
	}
	l.inv.Copies = l.inv.Copies || l.seen.largestProgram > ghostMost || slices.ContainsFunc(l.seen.unlinked, comes)
	l.seen.deleted, l.seen.unlinked = slices.DeleteFunc(l.seen.deleted, comes), slices.DeleteFunc(l.seen.unlinked, comes)
}

// isCopy reports whether an open file is a copy that has come along, and that covers no path.
func (l *inspection) isCopy(path string, st unix.Stat_t) bool {
	return l.spec.Traits().Sandboxed && st.Mode&unix.S_IFMT == unix.S_IFREG &&
		(path == programs.Detached || mounts.Below(programs.Inside, path))
}

// judgeOwnPrograms reports the programs that are copied to any target. It returns the ghost limit for when CRIU must
// save them instead: in a checkpoint, or for an older target.
func judgeOwnPrograms(f *findings, inv workerapi.Inventory, s seen) (ghostLimit uint32) {
	if s.copiesStuck {
		f.no("files", "start it anew, with this host's programs", "it has programs of another host, and several mount namespaces")
	}
	if len(inv.Nameless) > 0 {
		f.ok("files", "programs and libraries that were replaced or deleted here come along: %s", some(inv.Nameless))
	}
	if s.largestProgram <= ghostDefault {
		return 0
	}
	return uint32((min(s.largestProgram, ghostMost) + mebibyte) / mebibyte * mebibyte)
}

// lacking returns the tree's programs that this host does not have as they are on the source, and their size.
func (p *place) lacking(inv workerapi.Inventory) (paths []string, bytes int64) {
	for _, want := range inv.Files {
		have, here := p.files[want.Path]
		if c := compare(inv, want, have, here); comesWith(want) && (c.differs != "" || c.unread) {
			paths, bytes = append(paths, want.Path), bytes+want.Size
		}
	}
	return paths, bytes
}

// judgePrograms says which programs come along to this host, and returns their paths.
func judgePrograms(f *findings, inv workerapi.Inventory, p place) []string {
	paths, bytes := p.lacking(inv)
	if len(paths) > 0 && hasRoomFor(f, p, "its programs and libraries", bytes) {
		f.ok("files", "programs and libraries that differ or lack here come along (%d, %d MiB): %s",
			len(paths), (bytes+mebibyte-1)/mebibyte, some(paths))
	}
	return paths
}

// hasRoomFor refuses what does not fit into the worker's state directory.
func hasRoomFor(f *findings, p place, what string, bytes int64) bool {
	fits := p.facts.DiskFree >= bytes+diskReserve
	if !fits {
		f.no("disk", "free some there", "%d MiB free in the worker's state directory, %d MiB are needed for %s",
			p.facts.DiskFree/mebibyte, (bytes+diskReserve)/mebibyte, what)
	}
	return fits
}

// orRun returns the alternative fix for a differing program of an adopted tree.
func orRun(inv workerapi.Inventory, want workerapi.File) string {
	if inv.Spec.Traits().Sandboxed || !isProgram(want) {
		return ""
	}
	if inv.Format < 6 {
		return ", or upgrade drover on " + inv.Host + ", so that programs come along"
	}
	return ", or start the workload with `drover run NAME -- COMMAND`: programs do not come along with a tree that has made mounts of its own"
}

// Wants returns the programs or root that this host needs from a tree's source, or nil. It agrees with Judge.
func Wants(ctx context.Context, inv workerapi.Inventory, digests *digest.Cache) (w *workerapi.Wanted, err error) {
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
	p := place{files: map[string]workerapi.File{}, dirs: map[string]bool{}}
	if err := p.lookAtFiles(ctx, inv, digests); err != nil {
		return nil, err
	}
	if paths, _ := p.lacking(inv); len(paths)+len(inv.Nameless) > 0 || inv.Copies || inv.Lends {
		w = &workerapi.Wanted{Programs: paths}
	}
	return w, nil
}
