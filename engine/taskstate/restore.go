package taskstate

import (
	"errors"
	"fmt"
	"math/bits"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
)

// Caller makes system calls in a thread of a restored process that has not run yet.
type Caller interface {
	Call(number uint64, args ...uint64) (int64, error)
	// Store puts data into the thread's memory, until the next Store. It returns the address.
	Store(data []byte) (uint64, error)
}

// call makes a system call. what names the state for an error.
func call(c Caller, what string, number uint64, args ...uint64) error {
	all := make([]uint64, 5) // prctl wants zeros in the unused ones
	copy(all, args)
	if _, err := c.Call(number, all...); err != nil {
		return fmt.Errorf("set %s: %w", what, err)
	}
	return nil
}

// Restore sets the state that the threads of the process share, except for DumpFilter. pid is that of its copy on this
// host. It changes the calling thread's rights to protection keys.
func (p Process) Restore(c Caller, pid int) error {
	spare, err := p.allocateKeys(c)
	if err != nil {
		return err
	}
	if err := p.protect(c, pid); err != nil {
		return err
	}
	for _, key := range spare {
		err = errors.Join(err, call(c, "its protection keys", unix.SYS_PKEY_FREE, key))
	}
	if p.Merges {
		err = errors.Join(err, call(c, "PR_SET_MEMORY_MERGE", unix.SYS_PRCTL, unix.PR_SET_MEMORY_MERGE, 1))
	}
	for _, m := range p.Mappings {
		if m.Unmerged && err == nil {
			err = call(c, "MADV_UNMERGEABLE", unix.SYS_MADVISE, m.Start, m.End-m.Start, unix.MADV_UNMERGEABLE)
		}
		if m.Sealed && err == nil {
			err = call(c, "the seal of a mapping", unix.SYS_MSEAL, m.Start, m.End-m.Start)
		}
	}
	if p.LockFuture != 0 { // without MCL_CURRENT, the present mappings keep their locks
		err = errors.Join(err, call(c, "MCL_FUTURE", unix.SYS_MLOCKALL, p.LockFuture))
	}
	if p.DenyWriteExec != 0 {
		err = errors.Join(err, call(c, "PR_SET_MDWE", unix.SYS_PRCTL, unix.PR_SET_MDWE, p.DenyWriteExec))
	}
	return err
}

// allocateKeys allocates the keys of the process and of its mappings, which can keep a key that was freed. The kernel
// always returns the lowest free one. allocateKeys returns those that it has allocated beyond p.Keys.
func (p Process) allocateKeys(c Caller) (spare []uint64, err error) {
	missing := p.Keys
	for _, m := range p.Mappings {
		missing |= 1 << m.Key &^ 1
	}
	for missing != 0 {
		key, err := c.Call(unix.SYS_PKEY_ALLOC, 0, 0)
		if lowest := int64(bits.TrailingZeros16(missing)); err != nil || key > lowest {
			return nil, errors.Join(fmt.Errorf("allocate protection key %d", lowest), err)
		}
		missing &^= 1 << key
		if p.Keys&(1<<key) == 0 {
			spare = append(spare, uint64(key))
		}
	}
	return spare, nil
}

// protect gives mappings their keys and their branch protection. They keep the protection that CRIU has restored.
func (p Process) protect(c Caller, pid int) error {
	const protBTI = 0x10
	left := slices.DeleteFunc(slices.Clone(p.Mappings), func(m Mapping) bool { return m.Key == 0 && !m.Guarded })
	if len(left) == 0 {
		return nil
	}
	var restored []proc.Mapping
	if err := proc.EachMapping(pid, func(m proc.Mapping) { restored = append(restored, m) }); err != nil {
		return err
	}
	for _, m := range left {
		for len(restored) > 0 && restored[0].End <= m.Start {
			restored = restored[1:]
		}
		for _, part := range restored {
			if part.Start >= m.End {
				break
			}
			start, end := max(m.Start, part.Start), min(m.End, part.End)
			var err error
			if m.Guarded {
				err = call(c, "PROT_BTI", unix.SYS_MPROTECT, start, end-start, protectionOf(part)|protBTI)
			} else {
				err = call(c, "the protection key of a mapping", unix.SYS_PKEY_MPROTECT, start, end-start, protectionOf(part), m.Key)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func protectionOf(m proc.Mapping) (protection uint64) {
	for i, flag := range []uint64{unix.PROT_READ, unix.PROT_WRITE, unix.PROT_EXEC} {
		if m.Perms[i] != '-' {
			protection |= flag
		}
	}
	return protection
}

// RestoreDumpFilter sets the DumpFilter of the process's copy, whose pid on this host is pid.
func (p Process) RestoreDumpFilter(pid int) error {
	if p.DumpFilter == nil {
		return nil
	}
	return os.WriteFile(proc.Path(pid, "coredump_filter"), fmt.Appendf(nil, "%#x", *p.DumpFilter), 0)
}

// Restore sets the state of the thread in which c makes its calls.
func (t Thread) Restore(c Caller) (err error) {
	for _, kind := range t.speculation() {
		switch can, isSafe := speculationHere(kind.which); {
		case kind.value == 0:
		case can:
			err = errors.Join(err, call(c, "PR_SET_SPECULATION_CTRL", unix.SYS_PRCTL, unix.PR_SET_SPECULATION_CTRL, kind.which, kind.value))
		case !isSafe:
			err = errors.Join(err, errors.New("it has turned speculation off, and this kernel was booted without that mitigation"))
		}
	}
	if t.MemoryErrors != nil {
		err = errors.Join(err, call(c, "PR_MCE_KILL", unix.SYS_PRCTL, unix.PR_MCE_KILL, unix.PR_MCE_KILL_SET, *t.MemoryErrors))
	}
	if t.Personality != 0 {
		err = errors.Join(err, call(c, "its personality", unix.SYS_PERSONALITY, t.Personality))
	}
	if t.Directory != nil {
		err = errors.Join(err, t.Directory.restore(c))
	}
	return err
}

func (d Directory) restore(c Caller) error {
	const what = "its own working directory"
	if err := call(c, what, unix.SYS_UNSHARE, unix.CLONE_FS); err != nil {
		return err
	}
	if err := call(c, what, unix.SYS_UMASK, d.Umask); err != nil || len(d.Path) == 0 {
		return err
	}
	path, err := c.Store(append(slices.Clone(d.Path), 0))
	if err != nil {
		return err
	}
	return call(c, what+" "+string(d.Path), unix.SYS_CHDIR, path)
}

type speculationSetting struct{ which, value uint64 }

func (t Thread) speculation() []speculationSetting {
	return []speculationSetting{{unix.PR_SPEC_STORE_BYPASS, t.StoreBypass}, {unix.PR_SPEC_INDIRECT_BRANCH, t.IndirectBranch}}
}

// speculationHere says whether this host lets a thread turn a kind of speculation off. If not, isSafe says that the
// processor is not affected, or that the kernel has turned it off for all.
func speculationHere(which uint64) (can, isSafe bool) {
	state, err := unix.PrctlRetInt(unix.PR_GET_SPECULATION_CTRL, uintptr(which), 0, 0, 0)
	if err != nil { // the architecture has no such control
		return false, true
	}
	return state&unix.PR_SPEC_PRCTL != 0, state != unix.PR_SPEC_ENABLE
}

// LimitsSpeculation reports whether this host can protect a thread that has turned speculation off.
func LimitsSpeculation() bool {
	return !slices.ContainsFunc(Thread{}.speculation(), func(kind speculationSetting) bool {
		can, isSafe := speculationHere(kind.which)
		return !can && !isSafe
	})
}
