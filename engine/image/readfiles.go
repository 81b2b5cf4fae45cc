package image

import (
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protowire"
)

// ReadFile is a regular file that a dumped tree has open or mapped, and does not write.
type ReadFile struct {
	Name     string // its path, or the ExternalFile given to the dump
	External bool
	Size     int64
	Mode     uint32
	// Mount is the mount point of the mount that contains the file, and Key is the mount's name if it is external. Both
	// are "" for a tree in its host's mount namespace.
	Mount, Key string
}

// ReadFiles lists the files that a restore of the images in dir opens by their names, and only reads. namespaces is the
// number of mount namespaces that the tree has of its own.
func ReadFiles(dir string) (all []ReadFile, namespaces int, err error) {
	tables, err := filepath.Glob(filepath.Join(dir, mountImages))
	if err != nil {
		return nil, 0, err
	}
	mounts := map[uint64]mount{}
	for _, table := range tables {
		list, err := readMounts(dir, filepath.Base(table))
		if err != nil {
			return nil, 0, err
		}
		for _, m := range list {
			mounts[m.id] = m
		}
	}
	remapped, err := remappedFiles(dir)
	if err != nil {
		return nil, 0, err
	}
	met, written := map[string]bool{}, map[string]bool{}
	_, err = rewriteFiles(dir, remapped, func(record []byte) ([]byte, error) {
		f, _ := parse(record) // the field numbers are those of images/regfile.proto
		file := ReadFile{Name: f.text(6), External: f.number(9) != 0, Size: int64(f.number(8)), Mode: uint32(f.number(10))}
		written[file.Name] = written[file.Name] || f.number(2)&unix.O_ACCMODE != unix.O_RDONLY
		if m, in := mounts[uint64(protowire.DecodeZigZag(f.number(7)))]; in {
			about, _ := parse(m.record)
			file.Mount, file.Key = about.text(7), m.key
		}
		if file.Mode&unix.S_IFMT == unix.S_IFREG && !met[file.Name] {
			met[file.Name], all = true, append(all, file)
		}
		return nil, nil
	})
	return slices.DeleteFunc(all, func(f ReadFile) bool { return written[f.Name] }), len(tables), err
}

// Redirect makes a restore of a tree without a mount namespace open other files. paths maps a ReadFile.Name to the path
// to open instead.
func Redirect(dir string, paths map[string]string) error {
	remapped, err := remappedFiles(dir)
	if err != nil {
		return err
	}
	files, err := rewriteFiles(dir, remapped, func(record []byte) ([]byte, error) {
		f, _ := parse(record)
		if to, listed := paths[f.text(6)]; listed {
			record = withNumber(withText(record, 6, to), 9, 0)
		}
		return record, nil
	})
	if err != nil {
		return err
	}
	return replace(filepath.Join(dir, filesImage), files)
}
