package iouring

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/linux/bpf"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
)

// Ring is a plain io_uring. Its JSON is a stored format.
type Ring struct {
	Pid         int  `json:"pid"` // in the tree's namespace
	FD          int  `json:"fd"`
	CloseOnExec bool `json:"close_on_exec"`
	Setup
	Handled  uint32    `json:"handled"` // requests, modulo 2³²
	Mappings []Mapping `json:"mappings"`
	// Queues and Entries are the two areas of its memory. They are nil until ReadMemory.
	Queues  []byte `json:"queues"`
	Entries []byte `json:"entries"`

	OnHost int `json:"-"` // the pid
	inode  uint64
}

// Setup is what a ring was made with.
type Setup struct {
	Kernel    Kernel `json:"kernel"`
	Flags     uint32 `json:"flags"`
	SQEntries uint32 `json:"sq_entries"`
	CQEntries uint32 `json:"cq_entries"`
	// User is the one against whose RLIMIT_MEMLOCK its memory counts. It is -1 for a ring that was made with CAP_IPC_LOCK.
	User int `json:"user"`
}

// Mapping is a mapping of a ring's memory.
type Mapping struct {
	Start    uint64 `json:"start"`
	End      uint64 `json:"end"`
	Offset   uint64 `json:"offset"`
	Writable bool   `json:"writable"`
	DontFork bool   `json:"dont_fork"`
}

// Obstacle is a reason why a ring cannot move.
type Obstacle struct {
	Pid  int    // on this host
	What string // it follows "has an io_uring "
	// Passes says that programs with plain rings are in this state for moments.
	Passes bool
}

func (o *Obstacle) Error() string {
	return fmt.Sprintf("process %d has an io_uring %s", proc.InnerPid(o.Pid), o.What)
}

// Holders returns those of the processes that have a descriptor of a ring.
func Holders(pids []int) (holders []int) {
	for d := range bpf.NotConnections(pids...) {
		if d.Object() == Name && !slices.Contains(holders, d.Pid) {
			holders = append(holders, d.Pid)
		}
	}
	return holders
}

// Read returns the rings of the processes, without their memory. If the error is an Obstacle that passes, it returns
// them too. The result is exact only for processes that are stopped.
func Read(pids []int) (all []Ring, err error) {
	if len(pids) == 0 {
		return nil, nil
	}
	f, err := loaded()
	kernel, unprobed := Probe()
	if err := errors.Join(err, unprobed); err != nil {
		return nil, &Obstacle{Pid: pids[0], What: "that this host cannot read: " + err.Error()}
	}
	var passing error
	for _, pid := range pids {
		rings, err := f.ringsOf(pid)
		if o, is := errors.AsType[*Obstacle](err); is && o.Passes {
			passing = err
		} else if err != nil {
			return nil, err
		}
		for _, r := range rings {
			if slices.ContainsFunc(all, func(other Ring) bool { return other.inode == r.inode }) {
				passing = &Obstacle{Pid: pid, What: "under several descriptors, or in common with another process", Passes: true} // as before execve
			}
			r.Kernel = kernel
			all = append(all, r)
		}
	}
	return all, passing
}

// MayPin reports whether the kernel may keep pages of a process pinned for a ring, as it does for registered buffers.
func MayPin(pid int) bool {
	_, err := Read([]int{pid})
	o, isObstacle := errors.AsType[*Obstacle](err)
	return err != nil && (!isObstacle || !o.Passes)
}

// ringsOf is Read for one process.
func (f *fields) ringsOf(pid int) (all []Ring, err error) {
	numbers := map[int]bool{}
	for d := range bpf.NotConnections(pid) {
		numbers[d.FD] = d.Object() == Name
	}
	lasting := unfit(pid)
	var isBusy bool
	err = f.descriptors.Each(pid, func(r bpf.Record) {
		if !numbers[r.FD()] {
			return
		}
		all = append(all, f.ring(pid, r))
		isBusy = isBusy || f.submitted.Of(r) != f.completed.Of(r) || f.extra.Of(r) != 0
		if what := f.unplain(r); what != "" {
			lasting = what
		}
	})
	err = errors.Join(err, f.threads.Each(pid, func(r bpf.Record) {
		// Without cq_extra, the completions of a multishot request could make up for a request in flight.
		isBusy = isBusy || !f.hasExtra && f.references.Of(r) != f.cachedReferences.Of(r)
		if anySet(f.registeredRings, r) {
			lasting = "with a registered descriptor"
		}
	}))
	switch {
	case err != nil:
		return nil, err
	case lasting != "":
		return nil, &Obstacle{Pid: pid, What: lasting}
	}
	if err := addMappings(pid, all); err != nil {
		return all, err
	}
	if isBusy {
		return all, &Obstacle{Pid: pid, What: "with requests in flight, or with other than one completion for each", Passes: true}
	}
	return all, nil
}

// unfit returns the Obstacle.What of a process that could not take a new ring, or "". See InstallRings in
// engine/inject.
func unfit(pid int) string {
	if theirs := proc.Namespace(pid, "user"); theirs != "" && theirs != proc.Namespace(os.Getpid(), "user") {
		return "in a user namespace"
	}
	if proc.Limit(pid, "Max address space") > 0 {
		return "and a limit on its address space"
	}
	return ""
}

func (f *fields) ring(pid int, r bpf.Record) Ring {
	s := Setup{Flags: uint32(f.flags.Of(r)), SQEntries: uint32(f.sqEntries.Of(r)), CQEntries: uint32(f.cqEntries.Of(r)), User: -1}
	if f.charged.Of(r) != 0 {
		s.User = int(f.user.Of(r))
	}
	return Ring{
		Pid: proc.InnerPid(pid), OnHost: pid, FD: r.FD(), CloseOnExec: r.CloseOnExec(), Setup: s,
		Handled: uint32(f.completed.Of(r)), inode: f.inode.Of(r),
	}
}

// unplain returns the Obstacle.What of a ring that is not plain, or "".
func (f *fields) unplain(r bpf.Record) string {
	if other := f.flags.Of(r) &^ plainSetup; other != 0 {
		return fmt.Sprintf("with the setup flags %#x", other)
	}
	for _, u := range f.uses {
		if anySet(u.fields, r) {
			return "with " + u.what
		}
	}
	return ""
}

func anySet(all []bpf.Field, r bpf.Record) bool {
	return slices.ContainsFunc(all, func(f bpf.Field) bool { return f.Of(r) != 0 })
}

// addMappings fills in the mappings of a process's rings.
func addMappings(pid int, rings []Ring) error {
	var obstacle error
	err := proc.EachMapping(pid, func(m proc.Mapping) {
		if m.Path != Name {
			return
		}
		i := slices.IndexFunc(rings, func(r Ring) bool { return r.inode == m.Inode })
		if i < 0 || !m.Shared() || !strings.HasPrefix(m.Perms, "r") {
			obstacle = &Obstacle{Pid: pid, What: "that is mapped in an unusual way, or without a descriptor", Passes: true} // while it is closed
			return
		}
		rings[i].Mappings = append(rings[i].Mappings, Mapping{Start: m.Start, End: m.End, Offset: m.Offset, Writable: m.WritesFile()})
	})
	return errors.Join(err, obstacle)
}

// ReadMemory reads the memory of a ring whose process is stopped.
func (r *Ring) ReadMemory() (err error) {
	fd, err := osfile.DuplicateFrom(r.OnHost, r.FD)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	read := func(offset int64, size int) []byte {
		if size == 0 || err != nil {
			return nil
		}
		var memory []byte
		if memory, err = unix.Mmap(fd, offset, size, unix.PROT_READ, unix.MAP_SHARED); err != nil {
			return nil
		}
		defer unix.Munmap(memory)
		return slices.Clone(memory)
	}
	queues, entries := r.mappedSizes()
	r.Queues, r.Entries = read(offsetQueues, queues), read(offsetEntries, entries)
	return os.NewSyscallError("mmap", err)
}

// mappedSizes returns how much of its two areas the process has mapped.
func (r *Ring) mappedSizes() (queues, entries int) {
	for _, m := range r.Mappings {
		if m.Offset == offsetEntries {
			entries = max(entries, int(m.End-m.Start))
		} else {
			queues = max(queues, int(m.End-m.Start))
		}
	}
	return queues, entries
}

// IsWorker reports whether the kernel has added a thread to its process, to handle requests. Such a thread never runs the
// program's code, and the kernel makes it again when it needs one. status is the thread's.
func IsWorker(pid, tid int, status proc.Fields) bool {
	if !strings.HasPrefix(status.Value("Name"), "iou-") {
		return false
	}
	stat, _ := proc.ThreadStat(pid, tid) // a thread that has ended is none
	return stat.IOWorker
}
