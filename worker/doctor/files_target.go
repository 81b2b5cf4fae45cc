package doctor

import (
	"cmp"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/linux/filelock"
	"drover/internal/linux/osfile"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
)

// filesTarget holds what a target host has at the paths that a tree uses.
type filesTarget struct {
	Files    map[string]workerapi.File // the inventory's files that exist here; BuildID is set only if the source's is
	Dirs     map[string]bool           // whether the tree's root and each shared volume is a directory here
	Packages map[string]string         // the Debian package of each file that is missing or differs
	Mounts   map[string]sourceMount    // by the mount points in the inventory; set by InspectMounts
	DiskFree int64                     // bytes free in the worker's state directory

	getsRoot bool             // the tree's root directory will be copied here
	opener   *filelock.Opener // opens files without breaking the leases of this host's programs
}

// inspectFilesTarget examines this host's counterparts of the files in an inventory.
func inspectFilesTarget(ctx context.Context, inv workerapi.Inventory, diskFree int64, digests *DigestCache) (filesTarget, error) {
	dst := filesTarget{Files: map[string]workerapi.File{}, Dirs: map[string]bool{}, DiskFree: diskFree}
	if err := dst.inspectFiles(ctx, inv, digests); err != nil {
		return dst, err
	}
	dst.Packages, dst.getsRoot = packagesOf(ctx, inv.Spec.Rootfs, dst.wrongFiles(inv)), takesRoot(inv)
	return dst, nil
}

// inspectFiles fills Dirs and Files.
func (dst *filesTarget) inspectFiles(ctx context.Context, inv workerapi.Inventory, digests *DigestCache) error {
	for _, dir := range directories(inv.Spec) {
		st, err := os.Stat(dir)
		dst.Dirs[dir] = err == nil && st.IsDir()
	}
	r, err := rootsOf(inv.Spec)
	if err != nil {
		return err
	}
	defer r.close()
	dst.opener = filelock.Sparing(sync.OnceValue(filelock.Holders))
	for _, want := range inv.Files {
		if err := ctx.Err(); err != nil {
			return err
		}
		f, err := r.open(want.Path)
		if err != nil {
			continue // CheckFiles reports it as missing
		}
		have := inspectFile(dst.opener, f, want)
		if want.Origin != nil {
			have.Origin = r.origin(want.Path)
		}
		f.Close()
		dst.Files[want.Path] = have
	}
	dst.digestFiles(ctx, inv, r, digests)
	return ctx.Err()
}

// directories returns the host directories that must exist for a tree: its root and shared volumes.
func directories(s workload.Spec) []string {
	var dirs []string
	if s.Rootfs != "" {
		dirs = append(dirs, s.Rootfs)
	}
	for _, v := range s.Volumes {
		if v.Shared {
			dirs = append(dirs, v.Host)
		}
	}
	return dirs
}

// inspectFile gathers the attributes of f that are compared with want.
func inspectFile(o *filelock.Opener, f *os.File, want workerapi.File) (have workerapi.File) {
	var st unix.Stat_t
	if unix.Fstat(int(f.Fd()), &st) != nil {
		return have
	}
	have.Path, have.Mode = want.Path, st.Mode
	if st.Mode&unix.S_IFMT == unix.S_IFREG {
		have.Size = st.Size
		if want.Digest != "" || want.Unread > 0 {
			have.Unread = st.Size // it may not have to be read at all
		}
		if want.BuildID != "" {
			have.BuildID = readBuildID(o, osfile.Path(f))
		}
	}
	return have
}

// CheckDirectories refuses a target that lacks the tree's root directory or one of its shared volumes.
func (dst *filesTarget) CheckDirectories(f *check.Findings, inv workerapi.Inventory) {
	var gone []string
	for _, dir := range directories(inv.Spec) {
		if !dst.Dirs[dir] && (dir != inv.Spec.Rootfs || !dst.getsRoot) {
			gone = append(gone, dir)
		}
	}
	if len(gone) > 0 {
		f.Refuse("directories", "make them here, as they are on "+inv.Host, "not a directory on this host: %s", check.Some(gone))
	} else if len(dst.Dirs) > 0 && !dst.getsRoot {
		f.OK("directories", "the root and the shared volumes are here")
	}
}

// packagesOf asks dpkg which packages contain these files. The result only improves the advice, so failures are
// ignored.
func packagesOf(ctx context.Context, rootfs string, paths []string) map[string]string {
	found := map[string]string{}
	if len(paths) == 0 {
		return found
	}
	const timeout = 3 * time.Second
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	args := append([]string{"--admindir=" + filepath.Join(cmp.Or(rootfs, "/"), "var/lib/dpkg"), "-S", "--"}, paths...)
	out, _ := exec.CommandContext(ctx, "dpkg-query", args...).Output() // fails if any of them is unknown
	for line := range strings.Lines(string(out)) {
		if name, path, ok := strings.Cut(strings.TrimSpace(line), ": "); ok {
			found[path] = name
		}
	}
	return found
}

// wrongFiles returns the first few files that are missing or differ here.
func (dst *filesTarget) wrongFiles(inv workerapi.Inventory) (paths []string) {
	const most = 20
	for _, want := range inv.Files {
		have, here := dst.Files[want.Path]
		if compare(inv, want, have, here).differs != "" && len(paths) < most {
			paths = append(paths, want.Path)
		}
	}
	return paths
}
