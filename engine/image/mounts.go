package image

import (
	"encoding/binary"
	"fmt"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protowire"
)

const (
	magicMounts = 0x55563928 // criu/include/magic.h
	mountImages = "mountpoints-*.img"
)

// mount is a decoded mnt_entry (images/mnt.proto).
type mount struct {
	id, parent, device uint64
	key                string // set for an external mount
	record             []byte
}

// DropMounts removes unused external mounts whose keys start with prefix from the images in dir. A mount is unused if
// it contains no file, socket or watch of the tree, and no other mount, and does not restrict what it covers.
func DropMounts(dir, prefix string) error {
	all, err := filepath.Glob(filepath.Join(dir, mountImages))
	if err != nil || len(all) == 0 {
		return err
	}
	used, err := usedMounts(dir)
	if err != nil {
		return err
	}
	lists, bound := map[string][]mount{}, map[uint64]bool{}
	for _, path := range all {
		if lists[path], err = readMounts(dir, filepath.Base(path)); err != nil {
			return err
		}
		for _, m := range lists[path] {
			if m.key == "" { // in another mount namespace of the tree it may be a bind mount of an external one
				bound[m.device] = len(all) > 1
			}
		}
	}
	for path, list := range lists {
		if err := dropMounts(path, list, func(m mount) bool { return !strings.HasPrefix(m.key, prefix) || used[m.id] || bound[m.device] }); err != nil {
			return err
		}
	}
	return nil
}

// dropMounts rewrites a mount image with only the mounts that keep selects and their ancestors.
func dropMounts(path string, list []mount, keep func(mount) bool) error {
	byID, kept := map[uint64]mount{}, map[uint64]bool{}
	for _, m := range list {
		byID[m.id] = m
	}
	for _, m := range list {
		for is := keep(m) || m.restricts(byID[m.parent]); is && !kept[m.id]; m, is = byID[m.parent], byID[m.parent].id != 0 {
			kept[m.id] = true
		}
	}
	if len(kept) == len(list) {
		return nil
	}
	out := binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(nil, magicCommon), magicMounts)
	for _, m := range list {
		if kept[m.id] {
			out = append(binary.LittleEndian.AppendUint32(out, uint32(len(m.record))), m.record...)
		}
	}
	return replace(path, out)
}

// restricts reports whether a mount shows the same files that its parent has at the mount point, but adds ro, nosuid,
// nodev or noexec.
func (m mount) restricts(parent mount) bool {
	const restrictions = unix.MS_RDONLY | unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC
	f, _ := parse(m.record)
	p, _ := parse(parent.record)
	return m.device == parent.device && f.number(5)&^p.number(5)&restrictions != 0 &&
		f.text(6) == filepath.Join(p.text(6), strings.TrimPrefix(f.text(7), p.text(7)))
}

// OwnMounts turns the external mounts with that key into ordinary ones, which a restore mounts anew.
func OwnMounts(dir, key string) error {
	const fieldKey = 18
	all, err := filepath.Glob(filepath.Join(dir, mountImages))
	if err != nil {
		return err
	}
	for _, path := range all {
		list, err := readMounts(dir, filepath.Base(path))
		if err != nil {
			return err
		}
		out := imageHead(magicMounts)
		for _, m := range list {
			if m.key == key {
				m.record = without(m.record, fieldKey)
			}
			out = withRecord(out, m.record)
		}
		if err := replace(path, out); err != nil {
			return err
		}
	}
	return nil
}

// MountKeys lists the keys of the external mounts in dir that begin with prefix.
func MountKeys(dir, prefix string) (keys []string, err error) {
	all, err := filepath.Glob(filepath.Join(dir, mountImages))
	if err != nil {
		return nil, err
	}
	for _, path := range all {
		list, err := readMounts(dir, filepath.Base(path))
		if err != nil {
			return nil, err
		}
		for _, m := range list {
			if strings.HasPrefix(m.key, prefix) {
				keys = append(keys, m.key)
			}
		}
	}
	return keys, nil
}

func readMounts(dir, name string) (list []mount, err error) {
	err = eachRecord(dir, name, magicMounts, func(b []byte) error {
		f, ok := parse(b)
		m := mount{record: append([]byte(nil), b...)}
		m.id, _ = f.one(2)
		m.device, _ = f.one(3)
		m.parent, _ = f.one(4)
		for key := range f.strings(18) {
			m.key = string(key)
		}
		if !ok || m.id == 0 {
			return bad(name, "entry %d cannot be read", len(list))
		}
		list = append(list, m)
		return nil
	})
	return list, err
}

// usedMounts returns the ids of the mounts that contain files, sockets or watches of the tree.
func usedMounts(dir string) (used map[uint64]bool, err error) {
	used = map[uint64]bool{}
	signed := func(f fields, num protowire.Number) {
		if id, has := f.one(num); has {
			used[uint64(protowire.DecodeZigZag(id))] = true
		}
	}
	handle := func(f fields, num protowire.Number) {
		if h, has := f.message(num); has {
			id, _ := h.one(5)
			used[id] = true
		}
	}
	err = eachRecord(dir, filesImage, magicFiles, func(b []byte) error {
		f, ok := parse(b)
		if !ok {
			return bad(filesImage, "its entry cannot be read")
		}
		if file, has := f.message(3); has {
			signed(file, 7)
		}
		if socket, has := f.message(16); has {
			signed(socket, 17)
		}
		if watches, has := f.message(13); has { // of inotify
			for b := range watches.strings(5) {
				w, _ := parse(b)
				handle(w, 7)
			}
		}
		if marks, has := f.message(14); has { // of fanotify
			for b := range marks.strings(6) {
				m, _ := parse(b)
				if inode, has := m.message(7); has {
					handle(inode, 2)
				}
				if on, has := m.message(8); has {
					id, _ := on.one(1)
					used[id] = true
				}
			}
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("find the mounts that the service uses: %w", err)
	}
	return used, nil
}
