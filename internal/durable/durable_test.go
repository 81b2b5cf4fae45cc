package durable

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantFiles(t *testing.T, dir string, mode fs.FileMode, want map[string]string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	must(t, err)
	got := map[string]string{}
	for _, e := range entries {
		b, err := os.ReadFile(filepath.Join(dir, e.Name()))
		must(t, err)
		got[e.Name()] = string(b)
		info, err := e.Info()
		must(t, err)
		if info.Mode() != mode {
			t.Errorf("%s has mode %v, want %v", e.Name(), info.Mode(), mode)
		}
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestASecondWriteLeavesOnlyTheNewContent(t *testing.T) {
	for name, c := range map[string]struct {
		write func(string, []byte) error
		mode  fs.FileMode
	}{
		"Write":         {Write, 0o600},
		"Replace":       {Replace, 0o600},
		"ReplaceShared": {func(path string, b []byte) error { return ReplaceShared(path, b, 0o664) }, 0o664},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			must(t, c.write(dir+"/f", []byte("old and long")))
			must(t, c.write(dir+"/f", []byte("new")))
			wantFiles(t, dir, c.mode, map[string]string{"f": "new"})
			if err := c.write(dir+"/missing/f", nil); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("in a missing directory: %v", err)
			}
		})
	}
}

func TestAFailedWriteKeepsTheOldFile(t *testing.T) {
	dir := t.TempDir()
	must(t, Create(dir+"/f", []byte("old")))
	if err := Create(dir+"/f", []byte("new")); !errors.Is(err, fs.ErrExist) {
		t.Errorf("Create over a file: %v", err)
	}
	must(t, os.Mkdir(dir+"/f.new", 0o700))
	if Replace(dir+"/f", []byte("new")) == nil || ReplaceShared(dir+"/f.new", nil, 0o600) == nil {
		t.Error("a directory was overwritten")
	}
	must(t, os.Remove(dir+"/f.new"))
	wantFiles(t, dir, 0o600, map[string]string{"f": "old"})
}

func TestADraftLeftByACrashIsDiscarded(t *testing.T) {
	dir, want := t.TempDir()+"/parent/d", map[string]string{"f": "new"}
	must(t, CreateDir(dir+".new", map[string]string{"stale": ""}))
	must(t, CreateDir(dir, want))
	must(t, Write(dir+"/f.new", []byte("stale and long")))
	must(t, Replace(dir+"/f", []byte("new")))
	wantFiles(t, dir, 0o600, want)
}

func TestNoDraftOutlastsAFailureOrItsFile(t *testing.T) {
	for name, replace := range map[string]func(string, []byte) error{"synced": Replace, "unsynced": ReplaceUnsynced} {
		dir := t.TempDir()
		path := filepath.Join(dir, "lease")
		if err := os.Mkdir(path, 0o700); err != nil {
			t.Fatal(err)
		}
		err := replace(path, []byte("new"))
		if left, _ := os.ReadDir(dir); err == nil || len(left) != 1 {
			t.Errorf("%s: the error is %v, and there are %v", name, err, left)
		}
		if err := os.WriteFile(path+draftSuffix, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		err = Remove(path)
		if left, _ := os.ReadDir(dir); err != nil || len(left) != 0 {
			t.Errorf("%s: the removal's error is %v, and there are %v", name, err, left)
		}
	}
}
