package oci

import (
	"archive/tar"
	"errors"
	"io"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// Names by which a layer removes what lower ones have.
const (
	whiteout = ".wh."         // and a name: that one
	opaque   = ".wh..wh..opq" // all in its directory
)

// layer is an image layer that is being applied. Links on the way to a name are followed as the tree will, within the
// root. The name itself is never followed.
type layer struct {
	root int
	left *Limits
	own  map[string]bool // what it has brought, with the directories above: its whiteouts spare those
}

// applyLayer does to a root what a layer's archive says.
func applyLayer(archive io.Reader, root string, left *Limits) error {
	fd, err := unix.Open(root, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	l := layer{root: fd, left: left, own: map[string]bool{}}
	for r := tar.NewReader(archive); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return invalid("it is no tar archive (plain, gzip or zstd), or is cut short: %w", err)
		}
		if err := l.entry(h, r); err != nil {
			return errs.New(errs.KindOf(err), "%.200q: %w", h.Name, err)
		}
	}
}

// local returns a name of an archive relative to the root.
func local(name string) (string, error) {
	name = path.Clean(strings.TrimLeft(name, "/"))
	if len(name) >= unix.PathMax {
		return "", invalid("the name is too long")
	}
	if !filepath.IsLocal(name) {
		return "", invalid("it leads out of the root")
	}
	return name, nil
}

func (l *layer) entry(h *tar.Header, content io.Reader) error {
	if err := l.left.take(max(h.Size, 0)); err != nil || h.Typeflag == tar.TypeXGlobalHeader {
		return err
	}
	name, err := local(h.Name)
	if err != nil {
		return err
	}
	if name == "." && h.Typeflag != tar.TypeDir {
		return invalid("the root is no directory")
	}
	for above := name; above != "." && !l.own[above]; above = path.Dir(above) {
		l.own[above] = true
	}
	dir, err := l.directory(path.Dir(name))
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	base := path.Base(name)
	hidden, hides := strings.CutPrefix(base, whiteout)
	switch {
	case base == opaque:
		return l.hideAll(within(dir, "."), path.Dir(name))
	case hides && (hidden == "" || hidden == "." || hidden == ".."):
		return invalid("it is a whiteout of no name")
	case hides:
		return l.hide(within(dir, hidden), path.Join(path.Dir(name), hidden))
	}
	return l.make(within(dir, base), h, content)
}

// within returns a path to a name in an open directory.
func within(dir int, name string) string { return "/proc/self/fd/" + strconv.Itoa(dir) + "/" + name }

func (l *layer) open(dir string) (fd int, err error) {
	for range 1000 { // the kernel gives up on ".." in a link if anything on the host is renamed or mounted meanwhile
		fd, err = unix.Openat2(l.root, dir, &unix.OpenHow{
			Flags: unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS,
		})
		if !errors.Is(err, unix.EAGAIN) {
			break
		}
	}
	return fd, err
}

// directory opens a directory of the root, and makes it if the archive has left it out.
func (l *layer) directory(name string) (int, error) {
	fd, err := l.open(name)
	if !errors.Is(err, unix.ENOENT) || name == "." {
		return fd, err
	}
	if err := l.left.take(0); err != nil {
		return -1, err
	}
	parent, err := l.directory(path.Dir(name))
	if err != nil {
		return -1, err
	}
	defer unix.Close(parent)
	if err = unix.Mkdirat(parent, path.Base(name), 0o755); errors.Is(err, unix.EEXIST) {
		return -1, invalid("%s is a link to nothing in the image", name)
	}
	if err == nil {
		err = unix.Fchmodat(parent, path.Base(name), 0o755, 0) // whatever the umask is
	}
	if err != nil {
		return -1, err
	}
	return l.open(name)
}

// hide removes what lower layers have at a name, which at leads to.
func (l *layer) hide(at, name string) error {
	if !l.own[name] {
		return os.RemoveAll(at)
	}
	if isDirectory(at) {
		return l.hideAll(at, name)
	}
	return nil
}

// hideAll removes what lower layers have in a directory.
func (l *layer) hideAll(at, name string) error {
	entries, err := os.ReadDir(at)
	for _, e := range entries {
		err = errors.Join(err, l.hide(at+"/"+e.Name(), path.Join(name, e.Name())))
	}
	return err
}

func isDirectory(at string) bool {
	info, err := os.Lstat(at)
	return err == nil && info.IsDir()
}

// make puts an entry in the place of what is there. Two directories become one.
func (l *layer) make(at string, h *tar.Header, content io.Reader) error {
	if h.Typeflag == tar.TypeDir && isDirectory(at) {
		return setAttributes(at, h)
	}
	err := os.RemoveAll(at)
	if err != nil {
		return err
	}
	switch h.Typeflag {
	case tar.TypeDir:
		err = unix.Mkdir(at, 0o700)
	case tar.TypeReg, tar.TypeGNUSparse:
		err = writeFile(at, content)
	case tar.TypeSymlink:
		err = unix.Symlink(h.Linkname, at)
	case tar.TypeFifo:
		err = unix.Mkfifo(at, 0o600)
	case tar.TypeLink:
		return l.link(h.Linkname, at)
	case tar.TypeChar, tar.TypeBlock: // it would open the host's device to the tree, which has a /dev of its own
		return nil
	default:
		return invalid("it is of the unknown type %q", h.Typeflag)
	}
	if err != nil {
		return err
	}
	return setAttributes(at, h)
}

func writeFile(at string, content io.Reader) error {
	f, err := os.OpenFile(at, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, content)
	return errors.Join(err, f.Close())
}

// link gives a file of the root a further name.
func (l *layer) link(to, at string) error {
	to, err := local(to)
	if err != nil {
		return err
	}
	dir, err := l.open(path.Dir(to))
	if err == nil {
		defer unix.Close(dir)
		err = unix.Linkat(dir, path.Base(to), unix.AT_FDCWD, at, 0)
	}
	if err != nil {
		return invalid("link it to %q: %w", to, err)
	}
	return nil
}

// setAttributes sets the owner first: that clears set-id bits and capabilities.
func setAttributes(at string, h *tar.Header) error {
	const none = 1<<32 - 1
	if h.Uid < 0 || h.Gid < 0 || h.Uid >= none || h.Gid >= none {
		return invalid("its owner %d:%d is out of range", h.Uid, h.Gid)
	}
	if err := unix.Lchown(at, h.Uid, h.Gid); err != nil {
		return err
	}
	if h.Typeflag != tar.TypeSymlink {
		if err := errors.Join(unix.Chmod(at, uint32(h.Mode&0o7777)), setExtended(at, h)); err != nil {
			return err
		}
	}
	t := unix.Timespec{Sec: h.ModTime.Unix(), Nsec: int64(h.ModTime.Nanosecond())}
	return unix.UtimesNanoAt(unix.AT_FDCWD, at, []unix.Timespec{t, t}, unix.AT_SYMLINK_NOFOLLOW)
}

// setExtended sets capabilities, ACLs and users' attributes. Labels and trusted attributes are the host's to give.
func setExtended(at string, h *tar.Header) error {
	for key, value := range h.PAXRecords {
		name, ok := strings.CutPrefix(key, "SCHILY.xattr.")
		users := strings.HasPrefix(name, "user.")
		if !ok || !users && name != "security.capability" && !strings.HasPrefix(name, "system.posix_acl_") {
			continue
		}
		if err := unix.Lsetxattr(at, name, []byte(value), 0); err != nil && (!users || !errors.Is(err, unix.EOPNOTSUPP)) {
			return errs.New(errs.Failed, "set attribute %s: %w", name, err)
		}
	}
	return nil
}
