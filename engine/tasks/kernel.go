package tasks

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/linux/bpf"
)

// kernel reads this kernel's tasks.
type kernel struct {
	threads, processes, mappings, files *bpf.Reader

	thread  *threadFields
	process *processFields
	mapping *mappingFields
	file    *fileFields

	level           uint64 // of this process's pid namespace
	signalfd, epoll uint64 // the operations of such files
	oneReference    uint64 // the count of a file that only one descriptor has
}

// Available returns nil if this host can read plain tasks, and otherwise the reason. The first call takes about 0.1 s.
func Available() error {
	_, err := loaded()
	return err
}

var loaded = sync.OnceValues(func() (*kernel, error) {
	if image.XSaveHere().Size == 0 {
		return nil, errors.New("only the threads of x86-64 are read")
	}
	if _, err := os.Stat("/sys/fs/selinux/enforce"); err == nil {
		return nil, errors.New("only CRIU moves SELinux labels")
	}
	threads, thread := bpf.NewLayout(bpf.Threads)
	processes, process := threads.Another(bpf.Threads)
	mappings, mapping := threads.Another(bpf.Mappings)
	files, file := threads.Another(bpf.Descriptors)
	k := &kernel{thread: newThreadFields(threads, thread), process: newProcessFields(processes, process), mapping: newMappingFields(mapping), file: newFileFields(file)}
	for reader, layout := range map[**bpf.Reader]*bpf.Layout{&k.threads: threads, &k.processes: processes, &k.mappings: mappings, &k.files: files} {
		var err error
		if *reader, err = layout.Load(); err != nil {
			return nil, err
		}
	}
	if err := errors.Join(k.checkThread(), k.checkProcess(), k.checkMappings(), k.learnFiles()); err != nil {
		return nil, fmt.Errorf("read tasks with BPF: %w", err)
	}
	return k, nil
})

// The checks below read this process, and compare the result with what system calls say. A read that the kernel denies
// would otherwise pass for zero, and the kernel's types do not name the bits of flags.

func (k *kernel) checkThread() error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var own bpf.Record
	if err := k.threads.OfThread(unix.Gettid(), func(r bpf.Record) { own = slices.Clone(r) }); err != nil || own == nil {
		return errors.Join(errors.New("this thread is not listed"), err)
	}
	k.level = k.thread.level.Of(own)
	var stack image.SignalStack
	_, _, _ = unix.RawSyscall(unix.SYS_SIGALTSTACK, 0, uintptr(unsafe.Pointer(&stack)), 0) // Go has given it one
	inverted, err := unix.Getpriority(unix.PRIO_PROCESS, 0)
	t, user := k.describe(own), k.credentialsOf(own).Users.Effective
	if err != nil || t.Tid != unix.Gettid() || t.SignalStack != stack || int(t.Nice) != 20-inverted || k.thread.userLevel.Of(own) == 0 && int(user) != os.Geteuid() {
		return errors.Join(fmt.Errorf("this thread reads as %+v", t), err)
	}
	return nil
}

func (k *kernel) checkProcess() error {
	own, err := k.readProcess(os.Getpid())
	if err != nil {
		return err
	}
	var files unix.Rlimit
	var action [4]uint64
	_, _, _ = unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(unix.SIGSEGV), 0, uintptr(unsafe.Pointer(&action)), 8, 0, 0) // Go handles it
	dumpable, err := unix.PrctlRetInt(unix.PR_GET_DUMPABLE, 0, 0, 0, 0)
	f := k.describeProcess(own)
	if err := errors.Join(err, unix.Getrlimit(unix.RLIMIT_NOFILE, &files)); err != nil {
		return err
	}
	if f.Actions[unix.SIGSEGV-1] != action || f.Limits[unix.RLIMIT_NOFILE] != [2]uint64{files.Cur, files.Max} || int(f.Dumpable) != dumpable {
		return errors.New("this process reads as another")
	}
	return nil
}

func (k *kernel) checkMappings() error {
	const private = unix.MAP_PRIVATE | unix.MAP_ANONYMOUS
	samples := []image.ForkMapping{
		{Protection: unix.PROT_READ | unix.PROT_WRITE, Flags: private | unix.MAP_GROWSDOWN}, {Protection: unix.PROT_READ, Flags: private},
		{Flags: unix.MAP_DROPPABLE | unix.MAP_ANONYMOUS | unix.MAP_NORESERVE},
	}
	for advice := range adviceFlags {
		samples = append(samples, image.ForkMapping{Flags: private, Advice: 1 << advice})
	}
	for _, want := range samples {
		b, err := unix.Mmap(-1, 0, image.PageSize, int(want.Protection), int(want.Flags))
		if err != nil && want.Flags&unix.MAP_DROPPABLE != 0 { // it came with Linux 6.11
			continue
		}
		if err != nil {
			return err
		}
		for advice := range adviceFlags {
			if want.Advice == 1<<advice && unix.Madvise(b, advice) != nil {
				want.Advice = 0 // no program can have it on this kernel
			}
		}
		at := uint64(uintptr(unsafe.Pointer(&b[0])))
		all, err := k.readMappings(os.Getpid())
		if err := errors.Join(err, unix.Munmap(b)); err != nil {
			return err
		}
		i := slices.IndexFunc(all, func(m mapping) bool { return m.Start <= at && at < m.End })
		if i < 0 {
			return errors.New("a mapping of this process is not listed")
		}
		if got, known := all[i].describe(); !known || got.Protection != want.Protection || got.Flags != want.Flags || got.Advice&want.Advice != want.Advice {
			return fmt.Errorf("a mapping has the unexpected flags %#x", all[i].flags)
		}
	}
	return nil
}

func (k *kernel) learnFiles() error {
	const signals = 1 << (unix.SIGUSR2 - 1)
	signalfd, err := unix.Signalfd(-1, &unix.Sigset_t{Val: [16]uint64{signals}}, unix.SFD_CLOEXEC)
	if err != nil {
		return err
	}
	defer unix.Close(signalfd)
	epoll, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return err
	}
	defer unix.Close(epoll)
	var read uint64
	k.oneReference = ^uint64(0)
	err = k.files.Each(os.Getpid(), func(r bpf.Record) {
		switch r.FD() {
		case signalfd:
			k.signalfd, read = k.file.operations.Of(r), k.signalsOf(r)
		case epoll:
			k.epoll, k.oneReference = k.file.operations.Of(r), k.file.references.Of(r)
		}
	})
	if err == nil && (k.signalfd == 0 || k.epoll == 0 || read != signals || k.oneReference > 1) { // newer kernels count from 0
		err = errors.New("a signalfd and an epoll file of this process read as others")
	}
	return err
}
