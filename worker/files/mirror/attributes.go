package mirror

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/osfile"
)

// Attributes are what a file, directory, link or node has besides its content.
type Attributes struct {
	Mode     uint32            `json:"mode"` // st_mode, type bits included
	UID      int               `json:"uid"`
	GID      int               `json:"gid"`
	Mtime    int64             `json:"mtime"` // ns since 1970
	Atime    int64             `json:"atime"`
	Device   uint64            `json:"device,omitempty"` // of a node
	Link     string            `json:"link,omitempty"`
	Extended map[string][]byte `json:"extended,omitempty"`
	// FarMtime has the seconds of a time before 1678 or after 2262, for which Mtime has wrapped around.
	FarMtime int64 `json:"far_mtime,omitempty"`
}

// attributesIn returns the attributes that all kinds of files have.
func attributesIn(st *unix.Stat_t) *Attributes {
	a := &Attributes{Mode: st.Mode, UID: int(st.Uid), GID: int(st.Gid), Mtime: st.Mtim.Nano(), Atime: st.Atim.Nano()}
	if unix.NsecToTimespec(a.Mtime) != st.Mtim {
		a.FarMtime = st.Mtim.Sec
	}
	return a
}

// Modified returns the time of the last modification.
func (a *Attributes) Modified() time.Time {
	return time.Unix(a.FarMtime, a.Mtime-a.FarMtime*int64(time.Second)) // the product wraps around in the same way
}

// spot is a name in an open directory.
type spot struct {
	dir  int
	name string
}

// path returns a path to the spot, for calls that take no descriptor. Callers do not follow a link there.
func (s spot) path() string {
	if s.dir == unix.AT_FDCWD {
		return s.name
	}
	return osfile.FDPath(s.dir) + "/" + s.name
}

func attributesOf(s spot, st *unix.Stat_t) (*Attributes, error) {
	a := attributesIn(st)
	var err error
	switch st.Mode & unix.S_IFMT {
	case unix.S_IFCHR, unix.S_IFBLK:
		a.Device = st.Rdev
	case unix.S_IFLNK:
		buf := make([]byte, unix.PathMax)
		n, e := unix.Readlinkat(s.dir, s.name, buf)
		if errors.Is(e, unix.EINVAL) { // the link has been replaced by another kind of file
			e = unix.ENOENT
		}
		a.Link, err = string(buf[:max(n, 0)]), e
	}
	if err == nil {
		a.Extended, err = extendedOf(s.path(), unix.Llistxattr, unix.Lgetxattr)
	}
	return a, err
}

// attributesOfOpen returns the attributes of an open file, even if its name now refers to another file.
func attributesOfOpen(f *os.File, st *unix.Stat_t) (*Attributes, error) {
	a := attributesIn(st)
	var err error
	a.Extended, err = extendedOf(osfile.Path(f), unix.Listxattr, unix.Getxattr)
	return a, err
}

// extendedOf reads the extended attributes of what stands at path.
func extendedOf(path string, list func(string, []byte) (int, error), get func(string, string, []byte) (int, error)) (map[string][]byte, error) {
	names, err := sized(func(b []byte) (int, error) { return list(path, b) })
	if errors.Is(err, unix.EOPNOTSUPP) || len(names) == 0 && err == nil {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	all := map[string][]byte{}
	for name := range strings.SplitSeq(strings.TrimSuffix(string(names), "\x00"), "\x00") {
		if !carried(name) {
			continue
		}
		value, err := sized(func(b []byte) (int, error) { return get(path, name, b) })
		if errors.Is(err, unix.ENODATA) {
			continue // removed meanwhile
		}
		if err != nil {
			return nil, err
		}
		all[name] = value
	}
	return all, nil
}

// carried reports whether an extended attribute is the file's own, not its file system's or its host's.
func carried(name string) bool {
	return !strings.HasPrefix(name, "trusted.overlay.") && name != "security.ima" && name != "security.evm"
}

// sized calls get with a buffer that is large enough.
func sized(get func([]byte) (int, error)) ([]byte, error) {
	for {
		n, err := get(nil)
		if err != nil || n == 0 {
			return nil, err
		}
		b := make([]byte, n)
		if n, err = get(b); !errors.Is(err, unix.ERANGE) {
			return b[:max(n, 0)], err
		}
	}
}

// setOn applies the attributes to s. The owner comes first, because changing it clears set-id bits and capabilities.
// The times come last.
func (a *Attributes) setOn(s spot) error {
	if err := unix.Fchownat(s.dir, s.name, a.UID, a.GID, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return &fs.PathError{Op: "chown", Path: s.name, Err: err}
	}
	if a.Mode&unix.S_IFMT != unix.S_IFLNK { // a link has no mode
		if err := osfile.ChmodNoFollow(s.dir, s.name, a.Mode&0o7777); err != nil { // a link may lead out of the volume
			return &fs.PathError{Op: "chmod", Path: s.name, Err: err}
		}
		if err := a.keptSetID(s); err != nil {
			return err
		}
	}
	if err := a.extend(s); err != nil {
		return err
	}
	modified := a.Modified()
	times := []unix.Timespec{unix.NsecToTimespec(a.Atime), {Sec: modified.Unix(), Nsec: int64(modified.Nanosecond())}}
	if err := unix.UtimesNanoAt(s.dir, s.name, times, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return &fs.PathError{Op: "set the times of", Path: s.name, Err: err}
	}
	return nil
}

// keptSetID checks that the set-id bits were applied. The kernel silently drops those that the caller may not set.
func (a *Attributes) keptSetID(s spot) error {
	want := a.Mode & (unix.S_ISUID | unix.S_ISGID)
	if want == 0 {
		return nil
	}
	var st unix.Stat_t
	if err := unix.Fstatat(s.dir, s.name, &st, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return err
	}
	if st.Mode&want != want {
		return errs.New(errs.Forbidden, "the kernel did not set all of %s's set-id bits", s.name).WithNext("give the worker CAP_FSETID")
	}
	return nil
}

// extend sets the extended attributes, and removes all others.
func (a *Attributes) extend(s spot) error {
	path := s.path()
	has, err := extendedOf(path, unix.Llistxattr, unix.Lgetxattr)
	if err != nil {
		return err
	}
	for name := range has {
		if _, wanted := a.Extended[name]; !wanted {
			if err := unix.Lremovexattr(path, name); err != nil && !IsHostsLabel(name) {
				return &fs.PathError{Op: "remove attribute " + name + " of", Path: s.name, Err: err}
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(a.Extended)) {
		if value, there := has[name]; there && string(value) == string(a.Extended[name]) {
			continue
		}
		err := unix.Lsetxattr(path, name, a.Extended[name], 0)
		switch {
		case err == nil, IsHostsLabel(name):
		case errors.Is(err, unix.EOPNOTSUPP):
			return errs.New(errs.Refused, "the file system keeps no attribute %s, which %s has", name, filepath.Base(s.name)).
				WithNext("put the volume on another file system, or remove it: setfattr -x %s", name)
		default:
			return &fs.PathError{Op: "set attribute " + name + " of", Path: s.name, Err: err}
		}
	}
	return nil
}

// IsHostsLabel reports whether an attribute is a label that another host's security module may not know.
func IsHostsLabel(name string) bool {
	return name == "security.selinux" || strings.HasPrefix(name, "security.SMACK64") || name == "security.apparmor"
}
