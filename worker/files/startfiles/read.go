package startfiles

import (
	"cmp"
	"crypto/md5" //nolint:gosec // dpkg's records have these sums
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/user"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"drover/internal/linux/filelock"
	"drover/worker/host/mounts"
)

// Values of Root.Stays.
const (
	tooLarge   = "it is too large to come along"
	compiled   = "it is a compiled program"
	unreadable = "some of it cannot be read"
	remote     = "it is on a network file system"
)

// maxSummed is how many files of a large directory are compared.
const maxSummed = 50_000

// reader reads the roots of one set.
type reader struct {
	Host
	shipped      func() map[string]string
	opener       *filelock.Opener
	owners       map[[2]uint32][2]Account
	files, bytes int64 // left to carry
}

func (h Host) reader() *reader {
	return &reader{
		Host: h, shipped: sync.OnceValue(ConfigHost{Root: h.Root}.Shipped), owners: map[[2]uint32][2]Account{},
		files: maxFiles, bytes: maxBytes, opener: filelock.Sparing(sync.OnceValue(filelock.Holders)),
	}
}

// Read reads the files at paths. Settings have precedence over applications within the limits.
func (h Host) Read(paths Paths) Set {
	r, s := h.reader(), Set{Needs: paths.Needs}
	roots, dirs := slices.Clone(paths.Roots), slices.Clone(paths.Dirs)
	slices.SortStableFunc(roots, func(a, b string) int { return cmp.Compare(len(ApplicationDir(a)), len(ApplicationDir(b))) })
	for _, at := range roots {
		root := r.projectRoot(at, paths)
		if s.Roots = append(s.Roots, root); len(root.Files) > 0 && root.Stays == "" {
			dirs = append(dirs, path.Dir(at))
		}
	}
	for i := 0; i < len(dirs); i++ {
		if parent := path.Dir(dirs[i]); parent != "/" {
			dirs = append(dirs, parent)
		}
	}
	for _, dir := range sorted(dirs) {
		if info, err := os.Lstat(h.Root + dir); err == nil && info.IsDir() {
			s.Dirs = append(s.Dirs, r.describe(dir, info))
		}
	}
	return s
}

// skips reports whether a path below a root is no start file.
func (h Host) skips(at string) bool {
	name := path.Base(at)
	return IsLeftover(name) || name == "__pycache__" || slices.Contains([]string{".log", ".pid"}, path.Ext(name)) ||
		Within(h.Volumes, at) || ApplicationDir(at) == "" && !mayCarry(at)
}

// entry is a file that has been listed, and not read yet.
type entry struct {
	path string
	fs.FileInfo
}

// list returns the files, links and directories at a root, without those of other file systems, and their size.
func (h Host) list(root string, skips func(string) bool) (all []entry, bytes int64, err error) {
	device := func(info fs.FileInfo) uint64 { return statOf(info).Dev }
	err = filepath.Walk(h.Root+root, func(at string, info fs.FileInfo, err error) error {
		switch at = strings.TrimPrefix(at, h.Root); {
		case errors.Is(err, fs.ErrNotExist), errors.Is(err, unix.ENOTDIR):
		case err != nil:
			return err
		case len(all) == maxSummed:
			return fs.SkipAll
		case at != root && info.IsDir() && (skips(at) || device(info) != device(all[0])):
			return fs.SkipDir
		case (at == root || !skips(at)) && info.Mode().Type()&^(fs.ModeDir|fs.ModeSymlink) == 0:
			if all = append(all, entry{at, info}); !info.IsDir() {
				bytes += info.Size()
			}
		}
		return nil
	})
	return all, bytes, err
}

// root reads one root. If summed is set, or the root cannot be carried, it only sums it up.
func (r *reader) root(at string, summed bool) Root {
	all, bytes, err := r.list(at, r.skips)
	switch {
	case err != nil:
		return r.sumUp(at, all, unreadable)
	case len(all) == 1 && all[0].Mode().IsRegular() && r.begins(at, elfMagic):
		return r.sumUp(at, all, compiled)
	case r.isRemote(at):
		return r.sumUp(at, all[:min(len(all), 1)], remote)
	case summed || int64(len(all)) > r.files || bytes > r.bytes:
		return r.sumUp(at, all, tooLarge)
	}
	root := Root{Path: at}
	for _, e := range all {
		switch f, err := r.file(e); {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil || !utf8.ValidString(e.path):
			return r.sumUp(at, all, unreadable)
		case !e.IsDir() || len(all) > 1: // a directory of drop-ins comes and goes with drover's own
			root.Files = append(root.Files, f)
		}
	}
	r.files, r.bytes = r.files-int64(len(all)), r.bytes-bytes
	root.Files = append(root.Files, r.removed(at)...)
	return root
}

// removed returns the files that packages have installed at a root, and that somebody has deleted.
func (r *reader) removed(root string) (all []File) {
	if !strings.HasPrefix(root, "/etc/") {
		return nil
	}
	for at := range r.shipped() {
		if mounts.Below(root, at) && !r.skips(at) {
			if _, err := os.Lstat(r.Root + at); errors.Is(err, fs.ErrNotExist) {
				all = append(all, File{Path: at})
			}
		}
	}
	slices.SortFunc(all, func(a, b File) int { return strings.Compare(a.Path, b.Path) })
	return all
}

// sumUp describes a root without reading all of it: a single file by its size and both its ends, and a directory by
// the names, sizes and times of its files.
func (r *reader) sumUp(at string, all []entry, why string) Root {
	root, sum := Root{Path: at, Stays: why, Summed: true}, sha256.New()
	if len(all) == 0 {
		return root
	}
	for _, e := range all[1:] {
		if e.Mode().IsRegular() {
			fmt.Fprintf(sum, "%q %d %d\n", e.path, e.Size(), e.ModTime().Unix())
		}
	}
	if f, err := r.openRegular(at); err == nil {
		const end = 256 << 10
		size := all[0].Size()
		fmt.Fprintln(sum, size)
		_, _ = io.Copy(sum, io.MultiReader(io.NewSectionReader(f, 0, end), io.NewSectionReader(f, max(0, size-end), end))) // else it differs
		f.Close()
	}
	root.Files = []File{{Path: at, Sum: "all " + hex.EncodeToString(sum.Sum(nil)[:16])}}
	return root
}

// isRemote reports whether other hosts may use the very same files.
func (h Host) isRemote(at string) bool {
	var st unix.Statfs_t
	return unix.Statfs(h.Root+at, &st) == nil && slices.Contains([]int64{
		unix.NFS_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC, unix.CEPH_SUPER_MAGIC, unix.FUSE_SUPER_MAGIC, unix.V9FS_MAGIC,
		unix.OCFS2_SUPER_MAGIC,
	}, st.Type)
}

// open follows no symbolic link, because other users may own directories on the way.
func (h Host) open(at string, flags int) (*os.File, error) {
	fd, err := unix.Openat2(unix.AT_FDCWD, h.Root+at, &unix.OpenHow{Flags: uint64(flags | unix.O_CLOEXEC), Resolve: unix.RESOLVE_NO_SYMLINKS})
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: at, Err: err}
	}
	return os.NewFile(uintptr(fd), at), nil
}

// openRegular opens a regular file. In an application's directory, which may hold data, it breaks no lease.
func (r *reader) openRegular(at string) (filelock.File, error) {
	held, err := r.open(at, unix.O_PATH)
	if err != nil {
		return filelock.File{}, err
	}
	defer held.Close()
	var opener *filelock.Opener
	if ApplicationDir(at) != "" {
		opener = r.opener
	}
	return opener.Reopen(int(held.Fd()), at)
}

// file reads a file that was listed.
func (r *reader) file(e entry) (File, error) {
	f := r.describe(e.path, e)
	if e.IsDir() {
		return f, nil
	}
	if e.Mode().Type() == fs.ModeSymlink {
		to, err := os.Readlink(r.Root + e.path)
		f.Content, f.Sum = []byte(to), "link "+sumOf([]byte(to))
		return f, err
	}
	opened, err := r.openRegular(e.path)
	if err != nil {
		return f, err
	}
	defer opened.Close()
	if now, err := opened.Stat(); err != nil || now.Size() > maxBytes {
		return f, cmp.Or(err, fs.ErrInvalid)
	}
	f.Content, err = io.ReadAll(io.NewSectionReader(opened, 0, maxBytes))
	f.Sum, f.Attributes = sumOf(f.Content), attributesOf(r.Root+e.path)
	if strings.HasPrefix(e.path, "/etc/") {
		sum := md5.Sum(f.Content) //nolint:gosec // as above
		f.Shipped = hex.EncodeToString(sum[:]) == r.shipped()[e.path]
	}
	return f, err
}

func sumOf(content []byte) string {
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:16])
}

func statOf(info fs.FileInfo) *syscall.Stat_t {
	st, _ := info.Sys().(*syscall.Stat_t)
	return st
}

// describe returns a file without its content, with the Sum of a directory.
func (r *reader) describe(at string, info fs.FileInfo) File {
	ids := [2]uint32{statOf(info).Uid, statOf(info).Gid}
	owner, known := r.owners[ids]
	if !known {
		owner = [2]Account{{ID: int(ids[0])}, {ID: int(ids[1])}}
		if u, err := user.LookupId(strconv.Itoa(owner[0].ID)); err == nil {
			owner[0].Name = u.Username
		}
		if g, err := user.LookupGroupId(strconv.Itoa(owner[1].ID)); err == nil {
			owner[1].Name = g.Name
		}
		r.owners[ids] = owner
	}
	return File{Path: at, Sum: "directory", Mode: info.Mode(), User: owner[0], Group: owner[1], Modified: info.ModTime().UTC()}
}

// carriedAttributes are the extended attributes that decide what a program may do.
var carriedAttributes = []string{"system.posix_acl_access", "security.capability"}

func attributesOf(at string) map[string][]byte {
	all := map[string][]byte{}
	for _, name := range carriedAttributes {
		var value [4096]byte
		if n, err := unix.Lgetxattr(at, name, value[:]); err == nil {
			all[name] = slices.Clone(value[:n])
		}
	}
	return all
}
