package shm

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/linux/sysv"
	"drover/worker/resources"
)

// ledger lists the host's segments and shared-memory files that belonged to a workload at its last dump or restore
// here. drover removes no others. It is stored in the run directory, so a reboot clears it along with the memory.
type ledger struct {
	Root     int            `json:"root,omitempty"` // of the tree; a later one may not want what this one has left
	Birth    uint64         `json:"birth,omitempty"`
	Segments []sysv.Segment `json:"segments,omitempty"`
	Files    []File         `json:"files,omitempty"`
	Dirs     []string       `json:"dirs,omitempty"` // directories that a restore has made for Files
}

func ledgerPath(h *resources.Host, name string) string {
	return filepath.Join(h.RunDir, "memory-"+name+".json")
}

func readLedger(h *resources.Host, name string) (l ledger, err error) {
	text, err := os.ReadFile(ledgerPath(h, name))
	if err == nil {
		err = json.Unmarshal(text, &l)
	}
	return l, errs.WrapAs(errs.Failed, errs.Except(err, fs.ErrNotExist), "read which shared memory it has")
}

// save replaces the workload's ledger. It runs in the blackout, so it does not wait for a disk.
func (l ledger) save(h *resources.Host, name string) error {
	path := ledgerPath(h, name)
	if len(l.Segments)+len(l.Files) == 0 {
		return errs.Except(durable.Remove(path), fs.ErrNotExist)
	}
	text, err := json.Marshal(l)
	if err == nil {
		err = durable.ReplaceUnsynced(path, text)
	}
	return errs.WrapAs(errs.Failed, err, "note which shared memory it has")
}

// existing returns the current state of the ledger's segments that still exist.
func (l ledger) existing() ([]sysv.Segment, error) {
	if len(l.Segments) == 0 {
		return nil, nil
	}
	all, err := sysv.List()
	return slices.DeleteFunc(all, func(s sysv.Segment) bool { return !slices.ContainsFunc(l.Segments, s.Is) }), err
}

// lives reports whether the ledger's tree still runs, as it does after `drover release`.
func (l ledger) lives() bool {
	return l.Root != 0 && !resources.GonePid(l.Root) && resources.SameProcess(l.Root, l.Birth)
}

// Left is the shared memory that an earlier tree of a workload has left on this host. It is removed when the workload
// comes back.
type Left struct {
	Segments []sysv.Segment
	Files    []File
}

// LeftBy returns what an arrival of the workload would remove. runDir is the worker's.
func LeftBy(runDir, name string) (left Left, err error) {
	l, err := readLedger(&resources.Host{RunDir: runDir}, name)
	if err != nil || l.lives() {
		return left, err
	}
	segments, err1 := l.existing()
	users, err2 := Users(l.Files, func(int) bool { return true })
	left.Segments = slices.DeleteFunc(segments, func(s sysv.Segment) bool { return s.Attached > 0 })
	left.Files = slices.DeleteFunc(l.Files, func(f File) bool { return users[f.ID] != 0 })
	return left, errors.Join(err1, err2)
}

// Has reports whether the file at a path is one of l.Files.
func (l Left) Has(path string) bool {
	f, there := fileAt(path)
	return there && slices.ContainsFunc(l.Files, func(own File) bool { return own.ID == f.ID })
}

// sweep removes what the ledger of a workload without a tree lists, unless another program has begun to use it.
// killed is the root of the tree that has just been ended, or 0.
func sweep(h *resources.Host, name string, killed int) error {
	l, err := readLedger(h, name)
	if err != nil {
		return err
	}
	if l.Root != killed && l.lives() {
		return ledger{}.save(h, name)
	}
	segments, err := l.existing()
	for _, s := range segments {
		if s.Attached == 0 {
			err = errors.Join(err, sysv.Remove(s.ID))
		}
	}
	if err = errors.Join(err, removeFiles(l.Files)); err != nil {
		return errs.New(errs.Failed, "remove the shared memory of service %s: %w", name, err)
	}
	for _, dir := range l.Dirs {
		_ = unix.Rmdir(dir) // one with something in it stays
	}
	return ledger{}.save(h, name)
}
