package leases

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/model/lease"
	"drover/worker/network"
)

// entry is a lease with what enforces it. Its ID is 0 while it is being set up or taken down.
type entry struct {
	lease.Held
	Fence network.TimedFence `json:"fence"`
	Boot  string             `json:"boot"` // in another boot the entry means nothing
	// Group is the inode of the cgroup that has the fence. A service manager makes another when it restarts the service.
	Group uint64 `json:"group,omitempty"`
	// Spare is the other fence while one replaces another. Nobody extends it, so a worker that finds it removes it.
	Spare network.TimedFence `json:"spare,omitzero"`
}

// store is a directory with one file for each lease. The worker writes it, the guard reads it.
type store string

func (s store) file(name string) string { return filepath.Join(string(s), name+".json") }

// Has returns a function that reports whether a workload has a lease in dir.
func Has(dir string) func(name string) bool {
	return func(name string) bool {
		_, err := os.Lstat(store(dir).file(name))
		return !errors.Is(err, fs.ErrNotExist)
	}
}

// inode returns the inode number of a cgroup's directory, or 0 if it does not exist.
func inode(group string) uint64 {
	var st unix.Stat_t
	_ = unix.Stat(group, &st)
	return st.Ino
}

// save replaces an entry atomically. It does not sync, because an entry need not survive a crash of the machine.
func (s store) save(name string, e entry) error {
	text, err := json.Marshal(e)
	if err == nil {
		err = os.MkdirAll(string(s), 0o700)
	}
	if err == nil {
		err = durable.ReplaceUnsynced(s.file(name), text)
	}
	return err
}

func (s store) read(name string) (e entry, err error) {
	text, err := os.ReadFile(s.file(name))
	if err == nil {
		err = json.Unmarshal(text, &e)
	}
	return e, err
}

// load returns the entries that it can read, by workload, and an error if any could not be read.
func (s store) load() (all map[string]entry, failed error) {
	all = map[string]entry{}
	files, err := os.ReadDir(string(s))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return all, errs.New(errs.Failed, "read the leases: %w", err)
	}
	for _, f := range files {
		name, ok := strings.CutSuffix(f.Name(), ".json")
		if !ok {
			continue
		}
		if e, err := s.read(name); err == nil {
			all[name] = e
		} else if !errors.Is(err, fs.ErrNotExist) {
			failed = errs.New(errs.Failed, "read the lease in %s: %w", s.file(name), err)
		}
	}
	return all, failed
}
