package kept

import (
	"archive/tar"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// sparseKey names the PAX record of a file with holes, such as a restore point's memory. Its value is a sparse in JSON,
// and the entry holds only the extents. archive/tar cannot write sparse files.
const sparseKey = "DROVER.sparse"

type sparse struct {
	Size    int64
	Extents []extent
}

type extent struct{ At, Bytes int64 }

// UnpackFile extracts an archive into dir.
func UnpackFile(archive, dir string) error {
	f, err := os.Open(archive)
	if err != nil {
		return err
	}
	defer f.Close()
	return unpack(f, dir)
}

func unpack(archive io.Reader, dir string) error {
	z, err := zstd.NewReader(archive, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return err
	}
	defer z.Close()
	var entries []*tar.Header
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return setTimes(dir, entries)
		}
		if err != nil {
			return err
		}
		entries = append(entries, h)
		if err := create(filepath.Join(dir, h.Name), h, r); err != nil {
			return err
		}
	}
}

// setTimes gives the entries their times, which a checkpoint's digests cover.
func setTimes(dir string, entries []*tar.Header) error {
	for _, h := range entries {
		at := unix.NsecToTimeval(h.ModTime.UnixNano())
		if err := unix.Lutimes(filepath.Join(dir, h.Name), []unix.Timeval{at, at}); err != nil {
			return err
		}
	}
	return nil
}

func create(path string, h *tar.Header, content io.Reader) (err error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	switch h.Typeflag {
	case tar.TypeSymlink:
		return os.Symlink(h.Linkname, path)
	case tar.TypeDir:
		err = os.MkdirAll(path, 0o700)
	case tar.TypeChar: // a restore point has the tree's /dev
		err = os.NewSyscallError("mknod "+path, unix.Mknod(path, unix.S_IFCHR, int(unix.Mkdev(uint32(h.Devmajor), uint32(h.Devminor)))))
	default:
		err = write(path, h, content)
	}
	if err != nil {
		return err
	}
	return os.Chmod(path, h.FileInfo().Mode()) // whatever the umask is
}

func write(path string, h *tar.Header, content io.Reader) error {
	s := sparse{h.Size, []extent{{0, h.Size}}}
	if text, ok := h.PAXRecords[sparseKey]; ok {
		if err := json.Unmarshal([]byte(text), &s); err != nil {
			return err
		}
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	for _, e := range s.Extents {
		if _, err := io.CopyN(io.NewOffsetWriter(f, e.At), content, e.Bytes); err != nil {
			return errors.Join(err, f.Close())
		}
	}
	return errors.Join(f.Truncate(s.Size), f.Close())
}

// Pack archives directories, regular files, symbolic links and character devices under the given names. It skips other
// file types.
func Pack(archive string, contents map[string]string) (err error) {
	f, err := os.Create(archive)
	if err != nil {
		return err
	}
	z, err := zstd.NewWriter(f, zstd.WithEncoderLevel(zstd.SpeedBestCompression), zstd.WithWindowSize(8<<20))
	if err != nil {
		return errors.Join(err, f.Close())
	}
	w := tar.NewWriter(z)
	for _, name := range slices.Sorted(maps.Keys(contents)) {
		err = errors.Join(err, add(w, name, contents[name]))
	}
	if err = errors.Join(err, w.Close(), z.Close(), f.Close()); err != nil {
		return errs.New(errs.Failed, "pack %s: %w", archive, err)
	}
	return nil
}

func add(w *tar.Writer, name, from string) error {
	return filepath.WalkDir(from, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(from, path)
		if err != nil {
			return err
		}
		h := &tar.Header{Name: filepath.Join(name, rel), Mode: int64(info.Sys().(*syscall.Stat_t).Mode &^ unix.S_IFMT), ModTime: info.ModTime().Truncate(time.Second)}
		switch d.Type() {
		case 0:
			h.Typeflag, h.Size = tar.TypeReg, info.Size()
			return addFile(w, h, path)
		case fs.ModeDir:
			h.Typeflag = tar.TypeDir
		case fs.ModeSymlink:
			h.Typeflag = tar.TypeSymlink
			if h.Linkname, err = os.Readlink(path); err != nil {
				return err
			}
		case fs.ModeDevice | fs.ModeCharDevice:
			device := info.Sys().(*syscall.Stat_t).Rdev
			h.Typeflag, h.Devmajor, h.Devminor = tar.TypeChar, int64(unix.Major(device)), int64(unix.Minor(device))
		default:
			return nil
		}
		return w.WriteHeader(h)
	})
}

func addFile(w *tar.Writer, h *tar.Header, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	s, data := sparse{Size: h.Size, Extents: []extent{}}, int64(0)
	for end := int64(0); end < s.Size; {
		at, err := f.Seek(end, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) { // only a hole is left
			break
		}
		if err == nil {
			end, err = f.Seek(at, unix.SEEK_HOLE)
		}
		if err != nil {
			return err
		}
		s.Extents, data = append(s.Extents, extent{at, end - at}), data+end-at
	}
	if data != s.Size {
		text, err := json.Marshal(s)
		if err != nil {
			return err
		}
		h.Size, h.PAXRecords = data, map[string]string{sparseKey: string(text)}
	}
	if err := w.WriteHeader(h); err != nil {
		return err
	}
	for _, e := range s.Extents {
		if _, err := io.Copy(w, io.NewSectionReader(f, e.At, e.Bytes)); err != nil {
			return err
		}
	}
	return nil
}
