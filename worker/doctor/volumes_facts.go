package doctor

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
)

// volumeFacts describes what a host, source or target, has at the directory of a volume whose files are copied.
type volumeFacts struct {
	dir       string
	forbidden error             // why the worker refuses to use this path
	disk      disk              // the file system that holds, or will hold, the files
	notDir    bool              // the path exists and is not a directory
	isDir     bool              // the path is a directory
	others    []workload.Status // this host's other workloads that have a volume there, above it or below it
	mounts    []string          // file systems that are mounted below it, with their type
	own       []string          // mounts below it that are volumes of the same workload; they are not in mounts
	inner     bool              // it lies in another volume of the workload
	users     []use             // processes outside the workload that use something in it
	content   extent            // what it holds now; set only on a target
	origin    *workerapi.Origin // set only if it is on a file system that other hosts may mount too
}

// inspectVolumes examines the directories of the volumes that are copied with a workload. here lists this host's
// workloads, and mine reports whether a process belongs to the workload.
func inspectVolumes(ctx context.Context, spec workload.Spec, here []workload.Status, mine func(pid int) bool) ([]volumeFacts, error) {
	var all []volumeFacts
	var dirs []string
	m, err := mounts.Own()
	if err != nil {
		return nil, err
	}
	for _, v := range spec.Volumes {
		if v.Shared {
			continue
		}
		path := mounts.Resolve(v.Host)
		s := volumeFacts{dir: v.Host, inner: volumes.IsInner(v, spec.Volumes), others: neighbours(spec.Name, path, here, m)}
		s.forbidden, s.disk = cmp.Or(volumes.MayReplace(v.Host), osfile.Reachable(filepath.Dir(v.Host))), diskOf(path)
		if o, ok := check.OriginOf("/", m, path); ok && check.IsDistributed(&o) {
			s.origin = &o
		}
		for _, below := range m.Under(path) {
			name := below.Mountpoint + " (" + below.FSType + ")"
			if isVolume(spec, below.Mountpoint) {
				s.own = append(s.own, name)
			} else {
				s.mounts = append(s.mounts, name)
			}
		}
		info, err := os.Lstat(v.Host)
		s.notDir, s.isDir = err == nil && !info.IsDir(), err == nil && info.IsDir()
		all, dirs = append(all, s), append(dirs, v.Host)
	}
	if !anyMember(dirs) {
		return all, nil
	}
	uses, err := usersOfVolumes(ctx, m, dirs, func(pid int) bool { return !mine(pid) })
	if err != nil {
		return nil, err
	}
	for i := range all {
		all[i].users = uses[i]
	}
	return all, nil
}

// measureVolumes counts what is in the directories.
func measureVolumes(ctx context.Context, all []volumeFacts) error {
	for i := range all {
		if all[i].inner {
			continue // it is counted with the outer one
		}
		var err error
		if all[i].content, err = measure(ctx, mounts.Resolve(all[i].dir)); err != nil {
			return errs.Wrap(err, "look at what is in %s", all[i].dir)
		}
	}
	return nil
}

// neighbours returns the other workloads whose volumes overlap dir. Exited ones count, because their files are still
// there.
func neighbours(name, dir string, here []workload.Status, m mounts.Table) (all []workload.Status) {
	for _, w := range here {
		if w.Name != name && volumes.Meets(m, w.Spec, dir) {
			all = append(all, w)
		}
	}
	return all
}

// withStates returns text like "web (running), db (exited)".
func withStates(all ...workload.Status) string {
	var names []string
	for _, w := range all {
		names = append(names, w.Name+" ("+string(w.State)+")")
	}
	return check.Some(names)
}

// isVolume reports whether a path is the directory of one of the workload's volumes.
func isVolume(spec workload.Spec, path string) bool {
	return slices.ContainsFunc(spec.Volumes, func(v workload.Volume) bool { return mounts.Resolve(v.Host) == path })
}

// extent is how much is in a directory.
type extent struct {
	entries int
	bytes   int64
	more    bool // counting stopped early
}

// maxCounted bounds the counting of what a directory holds.
const maxCounted = 10_000

// measure counts what is below a directory, except drover's own entries. A missing directory is empty.
func measure(ctx context.Context, top string) (e extent, err error) {
	for _, member := range volumes.Members(top) {
		if info, err := os.Lstat(member); err == nil && !info.IsDir() {
			e.entries, e.bytes = e.entries+1, e.bytes+info.Size()
		}
	}
	dirs := []string{top}
	for len(dirs) > 0 && !e.more && err == nil {
		dir := dirs[len(dirs)-1]
		dirs = dirs[:len(dirs)-1]
		var below []string
		below, err = e.count(ctx, dir, dir == top)
		dirs = append(dirs, below...)
	}
	return e, err
}

// count adds what is in one directory, and returns the directories in it.
func (e *extent) count(ctx context.Context, dir string, isTop bool) (below []string, err error) {
	d, err := os.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, ignoreGone(err)
	}
	defer d.Close()
	for {
		const atOnce = 1000
		entries, err := d.ReadDir(atOnce)
		for _, entry := range entries {
			if isTop && volumes.Own(entry.Name()) {
				continue
			}
			if e.entries == maxCounted {
				e.more = true
				return nil, nil
			}
			e.entries++
			if entry.IsDir() {
				below = append(below, filepath.Join(dir, entry.Name()))
			} else if info, err := entry.Info(); err == nil {
				e.bytes += info.Size()
			}
		}
		if errors.Is(err, io.EOF) {
			return below, ctx.Err()
		}
		if err != nil {
			return below, ignoreGone(err)
		}
	}
}

// ignoreGone returns no error for a directory that is not there, or is none.
func ignoreGone(err error) error {
	return errs.Except(err, fs.ErrNotExist, unix.ENOTDIR)
}
