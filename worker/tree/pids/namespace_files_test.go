package pids

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
)

func TestPidFilesGetTheHostsPidsAndOtherFilesStay(t *testing.T) {
	dir, other, own := t.TempDir(), filepath.Join(t.TempDir(), "other.pid"), strconv.Itoa(os.Getpid())
	const before = "99999999"
	files := map[string][2]string{
		"a.pid":                   {before + "\n", own + "\n"},
		"run/pid":                 {before, own},
		"postmaster.pid":          {before + "\n/data\nready\n", own + "\n/data\nready\n"},
		"windows.pid":             {" " + before + "\r\n", own + "\n"},
		".s.PGSQL.5432.lock":      {before + "\n", own + "\n"},
		"stranger.pid":            {"1\n", "1\n"},
		"count":                   {before, before},
		"words.pid":               {"none\n", "none\n"},
		"empty.pid":               {"", ""},
		"tmp/pids/a.pid":          {before, own},
		"much/too/far/down/a.pid": {before, before},
		"PID":                     {before, own},
		"pidfile":                 {before, own},
		"worker_pid":              {before, own},
		"a.pid.oldbin":            {before, own},
		"mongod.lock":             {before, own},
		"rapid":                   {before, before},
		"pid.log":                 {before, before},
		"yarn.lock":               {before, before},
	}
	for name, text := range files {
		path := filepath.Join(dir, name)
		if os.MkdirAll(filepath.Dir(path), 0o755) != nil || os.WriteFile(path, []byte(text[0]), 0o644) != nil {
			t.Fatal(name)
		}
	}
	if os.WriteFile(other, []byte(before), 0o644) != nil || os.Symlink(other, filepath.Join(dir, "link.pid")) != nil ||
		os.Symlink(filepath.Dir(other), filepath.Join(dir, "linked")) != nil {
		t.Fatal(other)
	}
	files["link.pid"] = [2]string{before, before}

	tree := NamespacedTree{Root: os.Getpid(), Volumes: []string{dir}, Before: map[int]int{99999999: os.Getpid()}}
	if err := tree.Settle(nil); err != nil {
		t.Fatal(err)
	}
	for name, text := range files {
		if got, _ := os.ReadFile(filepath.Join(dir, name)); string(got) != text[1] {
			t.Errorf("%s has %q, not %q", name, got, text[1])
		}
	}
}

func TestSystemdIsToldTheHostsPid(t *testing.T) {
	for message, want := range map[string]string{
		"READY=1":                        "READY=1",
		"READY=1\nMAINPID=7":             "READY=1\nMAINPID=700\n",
		"MAINPID=8\nSTATUS=MAINPID=7\n":  "STATUS=MAINPID=7\n",
		"MAINPID=seven\nMAINPIDFDID=7\n": "MAINPIDFDID=7\n",
	} {
		if got := withHostPids([]byte(message), func(pid int) int { return map[int]int{7: 700}[pid] }); string(got) != want {
			t.Errorf("%q becomes %q", message, got)
		}
	}
}

func TestHelpersGetOtherPidsThanTheTree(t *testing.T) {
	for _, pids := range [][]int{{40}, {40, 3000}, {300, 301}, {4000000}} {
		first := NamespaceCounter(pids) + 1
		if first < 2 || slices.ContainsFunc(pids, func(pid int) bool { return first <= pid && pid < first+100 }) {
			t.Errorf("beside %v they begin at %d", pids, first)
		}
	}
}
