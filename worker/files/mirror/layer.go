package mirror

import (
	"errors"
	"io/fs"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/linux/bpf"
	"drover/internal/linux/proc"
)

// Layer is the Volume.About, on both sides, of an overlay's upper directory. The copy is valid only over the same lower
// layers.
const Layer = "layer"

// layerMarks are overlayfs's extended attributes that say how a name relates to the lower layers. Its other attributes
// refer to inodes of one host, and are not copied.
var layerMarks = []string{"trusted.overlay.opaque", "trusted.overlay.redirect", "trusted.overlay.metacopy"}

// addMarks adds overlayfs's own extended attributes to a record that sets attributes.
func (v *volume) addMarks(r record) error {
	s, err := inParent(v.dir, r.Path, 0)
	if err != nil {
		return vanished(err)
	}
	defer s.close()
	for _, name := range layerMarks {
		value, err := sized(func(b []byte) (int, error) { return unix.Lgetxattr(s.path(), name, b) })
		if errors.Is(err, unix.ENODATA) {
			continue
		}
		if err != nil {
			return vanished(err)
		}
		if r.Attributes.Extended == nil {
			r.Attributes.Extended = map[string][]byte{}
		}
		r.Attributes.Extended[name] = value
	}
	return nil
}

// storedMark replaces the prefix overlayMark of the layerMarks in a stored copy of a layer, such as a restore point's.
// They are then ordinary extended attributes, which every further copy keeps.
const overlayMark, storedMark = "trusted.overlay.", "trusted.drover.overlay."

// storedWhiteout is the device number that stands for a whiteout in a stored copy of a layer. The real number, 0,
// cannot be used, because the copy may itself lie on an overlay. No driver has this number.
const storedWhiteout = 0xff

// IsStoredWhiteout reports whether a file in a stored copy of a layer only marks a file of the image as deleted.
func IsStoredWhiteout(a Attributes) bool {
	return a.Mode&unix.S_IFMT == unix.S_IFCHR && a.Device == storedWhiteout
}

// renameMarks gives a record's marks and whiteouts the form that they have in a layer, or else in a stored copy.
func renameMarks(a *Attributes, inLayer bool) {
	switch isDevice := a.Mode&unix.S_IFMT == unix.S_IFCHR; {
	case isDevice && inLayer && a.Device == storedWhiteout:
		a.Device = 0
	case isDevice && !inLayer && a.Device == 0:
		a.Device = storedWhiteout
	}
	for _, mark := range layerMarks {
		from, to := mark, storedMark+strings.TrimPrefix(mark, overlayMark)
		if inLayer {
			from, to = to, from
		}
		if value, has := a.Extended[from]; has {
			a.Extended[to] = value
			delete(a.Extended, from)
		}
	}
}

// dropMarks removes overlayfs's own extended attributes, before an entry's attributes are set again.
func dropMarks(s spot) error {
	for _, name := range layerMarks {
		if err := unix.Lremovexattr(s.path(), name); err != nil && !errors.Is(err, unix.ENODATA) {
			return &fs.PathError{Op: "remove attribute " + name + " of", Path: s.name, Err: err}
		}
	}
	return nil
}

// InLayer adds the upper-directory inodes of the written files. The processes still see a copied-up file under its
// lower-layer inode.
func (w *Writers) InLayer(upper string, pids []int) {
	if len(w.files) == 0 {
		return
	}
	add := func(shown uint64, path string) {
		var st unix.Stat_t
		if w.files[shown] && unix.Lstat(upper+path, &st) == nil {
			w.files[st.Ino] = true
			if w.late[shown] {
				w.late[st.Ino], w.aio = true, append(w.aio, st.Ino)
			}
		}
	}
	for _, pid := range pids {
		_ = proc.EachSharedMapping(pid, func(m proc.Mapping) { add(m.Inode, m.Path) }) // a process that has ended writes nothing
		for d := range bpf.NotConnections(pid) {
			var st unix.Stat_t
			if unix.Fstatat(d.Dir, d.Name, &st, 0) == nil && w.files[st.Ino] {
				add(st.Ino, d.Target())
			}
		}
	}
}
