package image

import (
	"errors"
	"os"
	"path/filepath"
)

const (
	magicRemaps = 0x59133954
	remapsImage = "remap-fpath.img"
	remapLinked = 0 // in images/remap-file-path.proto
)

// LinkRemaps returns the hard links that CRIU created for files that are open under a deleted name but still have
// another. The paths are absolute in the tree's mount namespace. The dump removes the links if the tree resumes.
func LinkRemaps(dir string) (paths []string, err error) {
	if _, err := os.Stat(filepath.Join(dir, remapsImage)); errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	linked := map[uint64]bool{} // by the number of the file's description
	err = eachRecord(dir, remapsImage, magicRemaps, func(b []byte) error {
		f, ok := parse(b)
		id, has := f.one(2)
		if !ok || !has {
			return bad(remapsImage, "its entry cannot be read")
		}
		if kind, _ := f.one(3); kind == remapLinked {
			linked[id] = true
		}
		return nil
	})
	if err != nil || len(linked) == 0 {
		return nil, err
	}
	err = eachRecord(dir, filesImage, magicFiles, func(b []byte) error {
		f, ok := parse(b)
		if !ok {
			return bad(filesImage, "its entry cannot be read")
		}
		if id, _ := f.one(2); !linked[id] {
			return nil
		}
		file, _ := f.message(3)
		for name := range file.strings(6) {
			paths = append(paths, string(name))
		}
		return nil
	})
	if err == nil && len(paths) != len(linked) {
		err = bad(filesImage, "it names %d of %d open files whose name was unlinked", len(paths), len(linked))
	}
	return paths, err
}
