package files

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"drover/worker/internal/files/volumes"
)

// openToOthers lists the files below a directory that users who own nothing there can read.
func openToOthers(t *testing.T, dir string) (files []string) {
	t.Helper()
	info, err := os.Lstat(dir)
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode()&0o001 == 0 {
		return nil
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		if e.IsDir() {
			files = append(files, openToOthers(t, path)...)
		} else if info, err := e.Info(); err != nil || info.Mode()&0o004 != 0 {
			files = append(files, path)
		}
	}
	return files
}

// TestADirectoryThatWasClosedIsCarriedBeforeWhatIsInIt: else others can read new files in it until its own entry comes.
func TestADirectoryThatWasClosedIsCarriedBeforeWhatIsInIt(t *testing.T) {
	from, to, l, s := pair(t)
	l.Now = later
	if err := os.MkdirAll(from+"/dir/below", 0o755); err != nil {
		t.Fatal(err)
	}
	carried(t, l, s)
	write(t, from+"/dir/below/new", "content")
	mtime := time.Unix(1e9, 0)
	if err := errors.Join(os.Chmod(from+"/dir", 0o700), os.Chtimes(from+"/dir", mtime, mtime)); err != nil {
		t.Fatal(err)
	}
	err := l.Carry(t.Context(), func(f CarriedFile, r io.Reader) error {
		err := s.Receive(t.Context(), f, r)
		if open := openToOthers(t, to); len(open) > 0 {
			t.Errorf("once %s has come others can read %v", f.Path, open)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(to + "/dir"); err != nil || info.Mode().Perm() != 0o700 || !info.ModTime().Equal(mtime) {
		t.Errorf("in the end the directory is %v, %v", info, err)
	}
	if again := carried(t, l, s); again != "" {
		t.Errorf("%s came again", again)
	}
}

func TestNobodyElseReadsPrivateFilesWhileTheyCome(t *testing.T) {
	from, to, l, s := pair(t)
	if err := os.Remove(to); err != nil {
		t.Fatal(err)
	}
	v, err := volumes.Incoming(s.List[1].Volume.Volume, nil)
	if err == nil {
		err = v.Receive()
	}
	if err != nil {
		t.Fatal(err)
	}
	s.List[1] = Volumes([]volumes.Volume{v})[0]
	for _, pass := range []string{"first", "second"} { // in the second the volume itself is open to others
		for _, dir := range []string{"private/" + pass, pass + "/private", pass + "/public"} {
			if err := os.MkdirAll(filepath.Join(from, dir), 0o755); err != nil {
				t.Fatal(err)
			}
			write(t, filepath.Join(from, dir, "file"), "content")
		}
		if err := errors.Join(os.Chmod(from+"/private", 0o700), os.Chmod(filepath.Join(from, pass, "private"), 0o700)); err != nil {
			t.Fatal(err)
		}
		err := l.Carry(t.Context(), func(f CarriedFile, r io.Reader) error {
			if err := s.Receive(t.Context(), f, r); err != nil {
				return err
			}
			for _, path := range openToOthers(t, to) {
				if pass == "first" && f.Path != "." || filepath.Base(filepath.Dir(path)) != "public" {
					t.Errorf("%s pass: once %s has come others can read %s", pass, f.Path, path)
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if open := openToOthers(t, to); len(open) != 2 {
		t.Errorf("in the end others can read %v", open)
	}
}
