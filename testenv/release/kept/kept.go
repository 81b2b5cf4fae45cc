// Package kept holds stored state from each release, to test that the current source can read it. README.md explains
// how it is generated. Start with Each.
package kept

import (
	"archive/tar"
	"embed"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/klauspost/compress/zstd"

	"drover/internal/errs"
	"drover/testenv/release"
)

//go:embed testdata
var all embed.FS

// Suffix ends the names of archives.
const Suffix = ".tar.zst"

// Each runs test once per release, with the named archive unpacked in a new directory.
func Each(t *testing.T, name string, test func(t *testing.T, dir string)) {
	t.Helper()
	for _, commit := range release.Commits {
		t.Run(commit[:7], func(t *testing.T) { test(t, Unpack(t, commit, name)) })
	}
}

// Unpack extracts a release's named archive into a temporary directory.
func Unpack(t *testing.T, commit, name string) (dir string) {
	t.Helper()
	f, err := all.Open("testdata/" + commit[:7] + "/" + name + Suffix)
	if err != nil {
		t.Fatalf("%v: make it with `go run ./testenv/release/keep %s`", err, commit[:7])
	}
	defer f.Close()
	dir = t.TempDir()
	if err := unpack(f, dir); err != nil {
		t.Fatal(err)
	}
	return dir
}

func unpack(archive io.Reader, dir string) error {
	z, err := zstd.NewReader(archive, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return err
	}
	defer z.Close()
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		path := filepath.Join(dir, filepath.FromSlash(h.Name))
		if h.FileInfo().IsDir() {
			err = os.MkdirAll(path, h.FileInfo().Mode().Perm())
		} else {
			err = write(path, h.FileInfo().Mode().Perm(), r)
		}
		if err != nil {
			return err
		}
	}
}

func write(path string, mode fs.FileMode, content io.Reader) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, content)
	return errors.Join(err, f.Close())
}

// Pack archives directories and regular files under the given names. It skips other file types.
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
		if err != nil || !d.IsDir() && !d.Type().IsRegular() {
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
		h := &tar.Header{Name: filepath.ToSlash(filepath.Join(name, rel)), Mode: int64(info.Mode().Perm()), Typeflag: tar.TypeDir}
		if d.IsDir() {
			return w.WriteHeader(h)
		}
		h.Typeflag, h.Size = tar.TypeReg, info.Size()
		if err := w.WriteHeader(h); err != nil {
			return err
		}
		content, err := os.Open(path)
		if err != nil {
			return err
		}
		defer content.Close()
		_, err = io.Copy(w, content)
		return err
	})
}
