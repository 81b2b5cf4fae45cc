package taskstate

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/internal/linux/bpf"
	"drover/internal/linux/proc"
	"drover/internal/linux/thread"
)

// kernel reads this kernel's tasks.
type kernel struct {
	tasks, mappings, keyrings *bpf.Reader // the last is nil in a kernel without keys

	task    *taskFields
	mapping *mappingFields
	keyring *keyringFields

	level       uint64 // of this process's pid namespace
	domain      field  // the word of the blob that has Landlock's domain; the zero field without Landlock
	hasAppArmor bool
}

// Available returns nil if this host can read tasks, and otherwise the reason. The first call takes tens of milliseconds.
func Available() error {
	_, err := loaded()
	return err
}

var loaded = sync.OnceValues(func() (*kernel, error) {
	tasks, task := bpf.NewLayout(bpf.Threads)
	mappings, mapping := tasks.Another(bpf.Mappings)
	k := &kernel{task: newTaskFields(tasks, task), mapping: newMappingFields(mapping)}
	layouts := map[**bpf.Reader]*bpf.Layout{&k.tasks: tasks, &k.mappings: mappings}
	if tasks.Has("cred", "session_keyring") {
		keyrings, owner := tasks.Another(bpf.Threads)
		k.keyring, layouts[&k.keyrings] = newKeyringFields(owner), keyrings
	}
	for reader, layout := range layouts {
		var err error
		if *reader, err = layout.Load(); err != nil {
			return nil, err
		}
	}
	if err := thread.Doomed(k.checkOwnThread, k.findLandlock); err != nil {
		return nil, fmt.Errorf("read tasks with BPF: %w", err)
	}
	enabled, _ := os.ReadFile("/sys/module/apparmor/parameters/enabled") // a kernel without it has no such file
	k.hasAppArmor = strings.HasPrefix(string(enabled), "Y")
	return k, nil
})

func (k *kernel) ownThread() (own bpf.Record, err error) {
	err = k.tasks.OfThread(unix.Gettid(), func(r bpf.Record) { own = slices.Clone(r) })
	if err == nil && own == nil {
		err = errors.New("this thread is not listed")
	}
	return own, err
}

// checkOwnThread changes the calling thread, and compares what it reads with what the kernel says otherwise. A read that
// the kernel denies would pass for zero, and the kernel's types do not name the bits of flags.
func (k *kernel) checkOwnThread() error {
	const legacyRegisters = 3 // x87 and SSE, which every process may use
	if err := unix.Prctl(unix.PR_MCE_KILL, unix.PR_MCE_KILL_SET, unix.PR_MCE_KILL_EARLY, 0, 0); err != nil {
		return err
	}
	own, err := k.ownThread()
	if err != nil {
		return err
	}
	k.level = k.task.level.Of(own)
	policy := k.describeThread(own).MemoryErrors
	if k.idAt(own, k.level) != unix.Gettid() || policy == nil || *policy != unix.PR_MCE_KILL_EARLY {
		return errors.New("this thread reads as another")
	}
	if permitted := k.task.permitted; permitted != (field{}) && permitted.Of(own)&legacyRegisters != legacyRegisters {
		return fmt.Errorf("this thread's permitted registers read as %#x", permitted.Of(own))
	}
	text, err := os.ReadFile(proc.Path(os.Getpid(), "coredump_filter"))
	if err != nil { // the kernel writes no core dumps
		return nil //nolint:nilerr // see above
	}
	if filter, _ := strconv.ParseUint(strings.TrimSpace(string(text)), 16, 64); filter != dumpFilterIn(k.task.memoryFlags.Of(own)) {
		return errors.New("this process's coredump_filter reads as another")
	}
	return nil
}

// findLandlock confines the calling thread, to learn where credentials have their domain. The security modules divide
// one blob among them when the kernel boots, and the domain is the first word of Landlock's part.
func (k *kernel) findLandlock() error {
	handled := uint64(unix.LANDLOCK_ACCESS_FS_MAKE_BLOCK) // the first field of struct landlock_ruleset_attr
	ruleset, _, e := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET, uintptr(unsafe.Pointer(&handled)), unsafe.Sizeof(handled), 0)
	if e == unix.ENOSYS || e == unix.EOPNOTSUPP {
		return nil
	}
	if e != 0 {
		return fmt.Errorf("try Landlock: %w", e)
	}
	defer unix.Close(int(ruleset))
	before, err := k.ownThread()
	if err != nil {
		return err
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	if _, _, e := unix.Syscall(unix.SYS_LANDLOCK_RESTRICT_SELF, ruleset, 0, 0); e != 0 {
		return fmt.Errorf("try Landlock: %w", e)
	}
	after, err := k.ownThread()
	if err != nil {
		return err
	}
	for _, word := range k.task.blob {
		if isPointer := word.Of(after)>>56 == 0xff; isPointer && word.Of(before) == 0 {
			k.domain = word
			return nil
		}
	}
	return errors.New("a thread that Landlock confines reads like a free one")
}

// idAt returns a thread's id in the pid namespace of a level, or 0.
func (k *kernel) idAt(r bpf.Record, level uint64) int {
	if level >= maxLevels {
		return 0
	}
	return int(int32(k.task.pids[2*level].Of(r)))
}

// hasOtherPidsForChildren reports whether a thread's children would be in another pid namespace than it is.
func (k *kernel) hasOtherPidsForChildren(r bpf.Record) bool {
	level := k.task.level.Of(r)
	return level < maxLevels && k.task.childrensPids.Of(r) != k.task.pids[2*level+1].Of(r)
}

func (k *kernel) innerID(r bpf.Record) int { return k.idAt(r, k.task.level.Of(r)) }
