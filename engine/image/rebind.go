package image

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protowire"
)

// Rebinding lists read-only files of a tree that a restore replaces with copies.
type Rebinding struct {
	// Dir is the directory in which the tree sees the copies. It is at the top of a mount.
	Dir string
	// Copies is keyed by a file's name in the images: its path, or the ExternalFile given to the dump.
	Copies map[string]Copy
	// Earlier recognizes a mount of an earlier Rebinding by its root. Files in such a mount revert to the host's unless
	// they have a Copy.
	Earlier func(root string) bool
}

// Copy is the replacement for one file.
type Copy struct {
	Name string // in Rebinding.Dir
	// Key names an external mount that places the copy over the file's path, which is in the mount at Under. Without a
	// Key, the tree has the file open in Rebinding.Dir.
	Key, Under string
}

// ExternalFile returns the external resource that makes a dump record a file without its path or content.
func ExternalFile(mount, inode uint64) string { return fmt.Sprintf("file[%x:%x]", mount, inode) }

// Rebind applies r to the images in dir. The tree must have one mount namespace.
func Rebind(dir string, r Rebinding) error {
	all, err := filepath.Glob(filepath.Join(dir, mountImages))
	if err != nil || len(all) != 1 {
		return bad(mountImages, "files can be replaced in one mount namespace, and the service has %d", len(all))
	}
	list, err := readMounts(dir, filepath.Base(all[0]))
	if err != nil {
		return err
	}
	b := rebinder{Rebinding: r, at: map[string]mount{}, dropped: map[uint64]uint64{}, covers: map[string]uint64{}}
	mounts, err := b.mounts(list)
	if err != nil {
		return err
	}
	files, err := b.files(dir)
	if err != nil {
		return err
	}
	return errors.Join(replace(all[0], mounts), replace(filepath.Join(dir, filesImage), files))
}

// rebinder is the state of one call of Rebind.
type rebinder struct {
	Rebinding
	at      map[string]mount  // the mounts that stay, by their mount points
	dropped map[uint64]uint64 // the parent id of each removed mount
	covers  map[string]uint64 // the ids of the added mounts, by mount point
}

// mounts returns the new image of mounts. Field numbers are those of images/mnt.proto.
func (b *rebinder) mounts(list []mount) ([]byte, error) {
	out, last := imageHead(magicMounts), uint64(0)
	for _, m := range list {
		f, _ := parse(m.record)
		last = max(last, m.id, m.parent)
		if b.Earlier(f.text(6)) {
			b.dropped[m.id] = m.parent
			continue
		}
		if flags, _ := f.one(5); f.text(7) == path.Dir(b.Dir) {
			m.record = withNumber(m.record, 5, flags&^unix.MS_NOEXEC)
		}
		b.at[f.text(7)], out = m, withRecord(out, m.record)
	}
	home, ok := b.at[path.Dir(b.Dir)]
	if !ok {
		return nil, bad(mountImages, "nothing is mounted at %s", path.Dir(b.Dir))
	}
	homeFields, _ := parse(home.record)
	for at, c := range b.Copies {
		parent, ok := b.at[c.Under]
		if c.Key == "" || !ok {
			continue
		}
		last++
		f, _ := parse(parent.record)
		flags, _ := f.one(5)
		record := withNumber(withNumber(home.record, 2, last), 4, parent.id)
		record = withNumber(withNumber(withNumber(record, 5, flags|unix.MS_RDONLY), 10, 0), 11, 0)
		record = withText(record, 6, path.Join(homeFields.text(6), path.Base(b.Dir), c.Name))
		b.covers[at], out = last, withRecord(out, withText(withText(record, 7, at), 18, c.Key))
	}
	return out, nil
}

// files returns the new image of files.
func (b *rebinder) files(dir string) ([]byte, error) {
	remapped, err := remappedFiles(dir)
	if err != nil {
		return nil, err
	}
	return rewriteFiles(dir, remapped, b.file)
}

// rewriteFiles returns the files image with change applied to each regular file whose id is not in skip.
func rewriteFiles(dir string, skip map[uint64]bool, change func(record []byte) ([]byte, error)) ([]byte, error) {
	out := imageHead(magicFiles)
	err := eachRecord(dir, filesImage, magicFiles, func(record []byte) error {
		f, ok := parse(record)
		if !ok {
			return bad(filesImage, "its entry cannot be read")
		}
		kind, _ := f.one(1)
		if id, _ := f.one(2); f.text(3) != "" && !skip[id] {
			file, err := change([]byte(f.text(3)))
			if err != nil {
				return err
			}
			record = withText(withNumber(withNumber(nil, 1, kind), 2, id), 3, string(file))
		}
		out = withRecord(out, record)
		return nil
	})
	return out, err
}

// file returns the rewritten reg_file_entry (images/regfile.proto).
func (b *rebinder) file(record []byte) ([]byte, error) {
	f, _ := parse(record)
	in := func(mount uint64) []byte { return withNumber(record, 7, protowire.EncodeZigZag(int64(mount))) }
	name := f.text(6)
	c, copied := b.Copies[name]
	flags, _ := f.one(2)
	mount, _ := f.one(7)
	switch parent, dropped := b.dropped[uint64(protowire.DecodeZigZag(mount))]; {
	case !copied && dropped:
		return in(parent), nil
	case !copied:
		return record, nil
	case flags&unix.O_ACCMODE != unix.O_RDONLY:
		return nil, bad(filesImage, "%s is open for writing, and a copy cannot take its place", name)
	case b.covers[name] != 0:
		return in(b.covers[name]), nil
	}
	return withNumber(withText(in(b.at[path.Dir(b.Dir)].id), 6, path.Join(b.Dir, c.Name)), 9, 0), nil
}

// remappedFiles returns the ids of file descriptions whose paths are deleted or now name another file. CRIU restores
// those itself.
func remappedFiles(dir string) (map[uint64]bool, error) {
	ids := map[uint64]bool{}
	if _, err := os.Stat(filepath.Join(dir, remapsImage)); errors.Is(err, os.ErrNotExist) {
		return ids, nil
	}
	return ids, eachRecord(dir, remapsImage, magicRemaps, func(b []byte) error {
		f, _ := parse(b)
		id, _ := f.one(1)
		ids[id] = true
		return nil
	})
}

// text returns the last value of a field of bytes, which is the one that counts.
func (f fields) text(num protowire.Number) (s string) {
	for b := range f.strings(num) {
		s = string(b)
	}
	return s
}

func withNumber(record []byte, num protowire.Number, v uint64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(slices.Clip(record), num, protowire.VarintType), v)
}

func withText(record []byte, num protowire.Number, s string) []byte {
	return protowire.AppendString(protowire.AppendTag(slices.Clip(record), num, protowire.BytesType), s)
}

func imageHead(magic uint32) []byte {
	return binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(nil, magicCommon), magic)
}

func withRecord(image, record []byte) []byte {
	return append(binary.LittleEndian.AppendUint32(image, uint32(len(record))), record...)
}
