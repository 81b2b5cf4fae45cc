package image

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// BlankKey is the key under which CRIU must be given the file that FillBlank fills.
const BlankKey = "drover-blank"

// blankImage describes the file that replaces the blanked ones, in one record: its size, and its first bytes.
const (
	blankImage = "drover-blank.img"
	magicBlank = 0x6b6e6c62
	maxBlank   = 1 << 40
)

// Blank rewrites the images so that the chosen files, open or mapped, are all restored as one read-only file in memory.
// The replacement is as large as the largest of them, and contains head followed by zeros. Blank skips a file that the
// tree may write, and a descriptor through which the tree has read.
func Blank(dir string, chosen func(path string) bool, head []byte) error {
	var f, file fields
	paths, written, size := map[uint64]string{}, map[string]bool{}, uint64(len(head))
	err := eachRecordIfAny(dir, filesImage, magicFiles, func(b []byte) error {
		var ok bool
		if f, ok = parseInto(f, b); !ok || len(f) == 0 {
			return bad(filesImage, "its entry cannot be read")
		}
		if f.number(1) != typeRegular {
			return nil
		}
		file, _ = parseInto(file, f[len(f)-1].bytes) // images/regfile.proto
		switch path := file.text(6); {
		case !chosen(path) || file.number(10)&unix.S_IFMT != unix.S_IFREG:
		case file.number(2)&unix.O_ACCMODE != unix.O_RDONLY:
			written[path] = true
		case file.number(3) == 0:
			paths[f.number(2)], size = path, max(size, file.number(8))
		}
		return nil
	})
	changes := map[uint64]func([]byte) []byte{}
	for id, path := range paths {
		if !written[path] {
			changes[id] = blanked
		}
	}
	if err != nil || len(changes) == 0 {
		return err
	}
	described := withRecord(imageHead(magicBlank), withText(withNumber(nil, 1, size), 2, string(head)))
	return errors.Join(changeFiles(dir, changes), dropRemaps(dir, changes), os.WriteFile(filepath.Join(dir, blankImage), described, 0o600))
}

// blanked rewrites the entry of a regular file as an external file named BlankKey, which CRIU restores without checking
// its size or mode.
func blanked(entry []byte) []byte {
	f, _ := parse(entry)
	return withText(withNumbers(without(entry, 7, 8, 10, 11), 2, f.number(2)&^unix.O_NOFOLLOW, 9, 1), 6, BlankKey)
}

// dropRemaps makes CRIU forget that these open files were deleted, and removes the copies that it no longer needs.
func dropRemaps(dir string, ids map[uint64]func([]byte) []byte) error {
	const ghost = 1 // in images/remap-file-path.proto
	out, needed := imageHead(magicRemaps), map[uint64]bool{}
	err := eachRecordIfAny(dir, remapsImage, magicRemaps, func(b []byte) error {
		f, _ := parse(b)
		stays := ids[f.number(1)] == nil
		if stays {
			out = withRecord(out, b)
		}
		if f.number(3) == ghost {
			needed[f.number(2)] = needed[f.number(2)] || stays
		}
		return nil
	})
	if _, missing := os.Stat(filepath.Join(dir, remapsImage)); err != nil || missing != nil {
		return err
	}
	for id, is := range needed {
		if !is {
			err = errors.Join(err, os.Remove(filepath.Join(dir, fmt.Sprintf("ghost-file-%x.img", id))))
		}
	}
	return errors.Join(err, replace(filepath.Join(dir, remapsImage), out))
}

// FillBlank gives an empty file the content that Blank has described, if any.
func FillBlank(dir string, blank *os.File) error {
	return eachRecordIfAny(dir, blankImage, magicBlank, func(b []byte) error {
		f, ok := parse(b)
		if !ok || f.number(1) > maxBlank {
			return bad(blankImage, "its entry cannot be read")
		}
		_, err := blank.WriteAt([]byte(f.text(2)), 0)
		// The file is read-only, so that no process of the tree can change what another one reads from it.
		return errors.Join(err, blank.Truncate(int64(f.number(1))), blank.Chmod(0o444))
	})
}
