package taskstate

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/linux/bpf"
	"drover/internal/linux/proc"
)

// Tree says what Read reads.
type Tree struct {
	Root int
	Pids []int // all its processes
	// IsPlainFork reports whether a process is a plain fork (package tasks). It may be nil.
	IsPlainFork func(pid int) bool
	// Quick leaves out the mappings of processes without protection keys. That finds all state that a dump could damage.
	Quick bool
}

// Found is what Read has found.
type Found struct {
	Processes []Process // also the plain ones
	Refusals  []Refusal
}

// Read reads the processes of a tree, and leaves out those that have ended. What it finds in a running process may mix
// two moments.
func Read(t Tree) (Found, error) {
	k, err := loaded()
	if err != nil {
		return Found{}, err
	}
	r := &reading{kernel: k, root: t.Root, ownKeys: map[uint64]bool{}}
	var forks []int
	for _, pid := range t.Pids {
		if t.IsPlainFork != nil && t.IsPlainFork(pid) {
			forks = append(forks, pid)
		} else if err := r.readProcess(pid, !t.Quick); err != nil {
			return Found{}, err
		}
	}
	// A plain fork has such mappings only if it has inherited them.
	mayInherit := slices.ContainsFunc(r.Processes, func(p Process) bool { return len(p.Mappings) > 0 })
	for _, pid := range forks {
		if err := r.readProcess(pid, mayInherit); err != nil {
			return Found{}, err
		}
	}
	return r.Found, nil
}

// reading is one call of Read.
type reading struct {
	*kernel
	Found
	root    int
	ownKeys map[uint64]bool // the results of hasOwnKeys, by the keyring's address
}

func (r *reading) refuse(pid int, cause *Cause) {
	if refusal := (Refusal{pid, cause}); cause != nil && !slices.Contains(r.Refusals, refusal) {
		r.Refusals = append(r.Refusals, refusal)
	}
}

func (r *reading) readProcess(pid int, withMappings bool) error {
	var (
		p      Process
		leader bpf.Record
		failed error
	)
	err := r.tasks.Each(pid, func(task bpf.Record) {
		if r.task.memory.Of(task) == 0 || r.task.flags.Of(task)&(pfExiting|pfIOWorker) != 0 {
			return
		}
		if leader == nil {
			leader = slices.Clone(task)
			p = r.describeProcess(task)
			r.refuse(pid, r.whyNotProcess(task, pid == r.root))
		}
		failed = errors.Join(failed, r.readThread(&p, pid, task, leader))
	})
	if err = errors.Join(err, failed); err != nil || leader == nil {
		return err
	}
	if withMappings || p.Keys != 0 || p.Merges {
		if err := r.readMappings(&p, pid, leader); err != nil {
			return err
		}
	}
	r.Processes = append(r.Processes, p)
	return nil
}

// readThread adds a thread to its process, unless it is plain.
func (r *reading) readThread(p *Process, pid int, task, leader bpf.Record) error {
	f, tid := r.task, r.idAt(task, r.level)
	r.refuse(pid, r.whyNotThread(task, leader))
	if keyring := f.session.Of(task); f.sessionKeys.Of(task) > 0 {
		if _, isKnown := r.ownKeys[keyring]; !isKnown {
			var err error
			if r.ownKeys[keyring], err = r.hasOwnKeys(tid); err != nil {
				return err
			}
		}
		if r.ownKeys[keyring] {
			r.refuse(pid, HasKeys)
		}
	}
	// A thread with the credentials of the first has its profile too.
	if r.hasAppArmor && (tid == pid || f.credentials.Of(task) != f.credentials.Of(leader)) && changesProfile(tid) {
		r.refuse(pid, Hat)
	}
	t := r.describeThread(task)
	if f.directories.Of(task) != f.directories.Of(leader) {
		if t.Directory = r.directoryOf(tid, task, leader); t.Directory == nil {
			r.refuse(pid, OddThread)
		}
	}
	if t != (Thread{Tid: t.Tid}) {
		p.Threads = append(p.Threads, t)
	}
	return nil
}

// changesProfile reports whether a thread has an AppArmor profile to return to, or one for its next execve.
func changesProfile(tid int) bool {
	return slices.ContainsFunc([]string{"attr/apparmor/prev", "attr/apparmor/exec"}, func(name string) bool {
		profile, _ := proc.Head(tid, name) // it fails if there is none
		return len(profile) > 0
	})
}

// directoryOf describes the directories that a thread does not share with the first one. It returns nil if a restore
// cannot give it them: it shares them with another thread, has another root, or is in a deleted directory.
func (r *reading) directoryOf(tid int, task, leader bpf.Record) *Directory {
	f := r.task
	if f.directoryUsers.Of(task) > 1 || !allEqual(f.root, task, leader) {
		return nil
	}
	d := &Directory{Umask: f.umask.Of(task)}
	if allEqual(f.workingDirectory, task, leader) {
		return d
	}
	root, _ := os.Readlink(proc.Path(tid, "root")) // the comparison below fails then
	path, _ := os.Readlink(proc.Path(tid, "cwd"))
	path = "/" + strings.TrimPrefix(strings.TrimPrefix(path, root), "/")
	byPath, _ := os.Stat(proc.Path(tid, "root"+path))
	if is, _ := os.Stat(proc.Path(tid, "cwd")); !os.SameFile(is, byPath) {
		return nil
	}
	d.Path = []byte(path)
	return d
}

// readMappings adds the mappings that are not plain to a process.
func (r *reading) readMappings(p *Process, pid int, leader bpf.Record) error {
	var end uint64
	err := r.mappings.Each(pid, func(vma bpf.Record) {
		f := r.mapping
		if f.start.Of(vma) < end { // they come again for a thread with descriptors of its own
			return
		}
		end = f.end.Of(vma)
		m, isHidden := r.describeMapping(vma, leader, p.Merges)
		if isHidden {
			r.refuse(pid, HiddenMemory)
		}
		if f.flags.Of(vma)&vmSync != 0 {
			r.refuse(pid, Synchronous)
		}
		if m != (Mapping{Start: m.Start, End: m.End}) {
			p.Mappings = append(p.Mappings, m)
		}
	})
	if err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("read the mappings: %w", err)
	}
	return nil
}
