package taskstate

import (
	"golang.org/x/sys/unix"

	"drover/internal/linux/bpf"
)

// Bits of task_struct.flags and atomic_flags (include/linux/sched.h), and of thread_info.syscall_work.
const (
	pfExiting    = 0x4
	pfIOWorker   = 0x10
	pfMCEProcess = 0x80
	pfIOFlusher  = 0x80000 | 0x100000 // PF_MEMALLOC_NOIO and PF_LOCAL_THROTTLE
	pfMCEEarly   = 0x8000000

	pfaStoreBypass         = 1 << 3
	pfaStoreBypassForced   = 1 << 4
	pfaIndirectBranch      = 1 << 5
	pfaIndirectForced      = 1 << 6
	pfaStoreBypassTillExec = 1 << 7

	workUserDispatch = 1 << 5
)

// Bits of mm_struct.flags (include/linux/mm_types.h).
const (
	mmfHasMDWE       = 1 << 28
	mmfMDWENoInherit = 1 << 29
	mmfMergeAny      = 1 << 30
)

// Bits of a mapping's flags, and of mm_struct.def_flags (include/linux/mm.h).
const (
	vmRead        = 0x1
	vmAccess      = 0x7
	vmExec        = 0x4
	vmMayShare    = 0x80
	vmLocked      = 0x2000
	vmLockOnFault = 0x80000
	vmSync        = 0x800000
	vmBTI         = 0x1000000 // on arm64
	vmMergeable   = 0x80000000
	vmKeyShift    = 32
	vmKeyMask     = 0xf
	vmSealed      = 1<<63 | 1<<42 // before Linux 6.17, and since
)

const usualDumpFilter = 0x33

// keyDeniesAccess is one of the two bits that PKRU has for each protection key.
const keyDeniesAccess = 1

func dumpFilterIn(memoryFlags uint64) uint64 { return memoryFlags >> 2 & 0x1ff }

// executeOnlyKey returns the protection key that the kernel has taken for mappings with only PROT_EXEC, or 0.
func (k *kernel) executeOnlyKey(task bpf.Record) uint64 {
	return uint64(max(0, int16(k.task.executeOnlyKey.Of(task))))
}

// describeProcess returns a process without its threads and mappings.
func (k *kernel) describeProcess(task bpf.Record) Process {
	flags, defaults := k.task.memoryFlags.Of(task), k.task.defaultFlags.Of(task)
	p := Process{Pid: k.innerID(task), Merges: flags&mmfMergeAny != 0}
	p.Keys = uint16(k.task.keys.Of(task) &^ (1 | 1<<k.executeOnlyKey(task))) // every process has key 0
	if flags&mmfHasMDWE != 0 {
		p.DenyWriteExec |= unix.PR_MDWE_REFUSE_EXEC_GAIN
	}
	if flags&mmfMDWENoInherit != 0 {
		p.DenyWriteExec |= unix.PR_MDWE_NO_INHERIT
	}
	if defaults&vmLocked != 0 {
		p.LockFuture |= unix.MCL_FUTURE
	}
	if defaults&vmLockOnFault != 0 {
		p.LockFuture |= unix.MCL_ONFAULT
	}
	if filter := dumpFilterIn(flags); filter != usualDumpFilter {
		p.DumpFilter = &filter
	}
	return p
}

// describeThread returns a thread without its Directory.
func (k *kernel) describeThread(task bpf.Record) Thread {
	t := Thread{Tid: k.innerID(task), Personality: k.task.personality.Of(task)}
	speculation, flags := k.task.atomicFlags.Of(task), k.task.flags.Of(task)
	switch {
	case speculation&pfaStoreBypassForced != 0:
		t.StoreBypass = unix.PR_SPEC_FORCE_DISABLE
	case speculation&pfaStoreBypassTillExec != 0:
		t.StoreBypass = unix.PR_SPEC_DISABLE_NOEXEC
	case speculation&pfaStoreBypass != 0:
		t.StoreBypass = unix.PR_SPEC_DISABLE
	}
	switch {
	case speculation&pfaIndirectForced != 0:
		t.IndirectBranch = unix.PR_SPEC_FORCE_DISABLE
	case speculation&pfaIndirectBranch != 0:
		t.IndirectBranch = unix.PR_SPEC_DISABLE
	}
	switch flags & (pfMCEProcess | pfMCEEarly) {
	case pfMCEProcess:
		t.MemoryErrors = new(uint64(unix.PR_MCE_KILL_LATE))
	case pfMCEProcess | pfMCEEarly:
		t.MemoryErrors = new(uint64(unix.PR_MCE_KILL_EARLY))
	}
	return t
}

// describeMapping returns a mapping's state. isHidden says that CRIU would fail on it, or damage it. merges is
// Process.Merges.
func (k *kernel) describeMapping(vma, leader bpf.Record, merges bool) (m Mapping, isHidden bool) {
	f := k.mapping
	flags := f.flags.Of(vma)
	isKernels, isPrivate := f.file.Of(vma) == 0 && f.operations.Of(vma) != 0, flags&vmMayShare == 0
	m = Mapping{Start: f.start.Of(vma), End: f.end.Of(vma), Sealed: flags&vmSealed != 0}
	m.Guarded = !isX86 && !isKernels && flags&vmBTI != 0
	m.Unmerged = merges && !isKernels && isPrivate && flags&vmMergeable == 0
	if key := flags >> vmKeyShift & vmKeyMask; isX86 && key != k.executeOnlyKey(leader) {
		m.Key = key
	}
	// CRIU makes all private memory readable for a moment, which a seal forbids. If it was only executable, it then gets
	// the kernel's key. CRIU reads it with the rights of the first thread.
	isDenied := k.task.keyRights.Of(leader)>>(2*m.Key)&keyDeniesAccess != 0
	isHidden = m.Sealed && isPrivate && flags&vmRead == 0 ||
		m.Key != 0 && flags&vmAccess == vmExec ||
		m.Key != 0 && isDenied && f.hasPages.Of(vma) != 0
	return m, isHidden
}

// whyNotProcess returns the cause for refusing what the threads of a process share, or nil.
func (k *kernel) whyNotProcess(leader bpf.Record, isRoot bool) *Cause {
	const tileData = 1 << 18 // XFEATURE_XTILE_DATA
	f := k.task
	isFirst := int32(f.exitSignal.Of(leader)) >= 0 // it is not, if the first thread has ended
	switch {
	case f.permitted.Of(leader)&tileData != 0:
		return Tiles
	case f.auditsTerminal.Of(leader) != 0:
		return Audited
	case !isRoot && isFirst && (f.exitSignal.Of(leader) != uint64(unix.SIGCHLD) || f.autoReap.Of(leader) != 0):
		return OddChild
	case k.executeOnlyKey(leader) > 1: // the restored process would take key 1 for that
		return HiddenMemory
	case !isX86 && f.keys.Of(leader) > 1: // CRIU loses the threads' rights
		return HiddenMemory
	}
	return nil
}

// whyNotThread returns the cause for refusing a thread, or nil. leader is the first of its process.
func (k *kernel) whyNotThread(task, leader bpf.Record) *Cause {
	f := k.task
	processorFlags := f.infoFlags.Of(task) & f.processorFlags
	if f.seccompMode.Of(task) == unix.SECCOMP_MODE_STRICT { // which CRIU restores
		processorFlags &^= f.bansTSC
	}
	switch {
	case k.domain.Of(task) != 0:
		return Landlock
	case f.threadKeys.Of(task) > 0, f.groupKeys.Of(task) > 0:
		return HasKeys
	case f.syscallWork.Of(task)&workUserDispatch != 0:
		return Dispatch
	case k.hasOtherPidsForChildren(task):
		return OtherPids
	case f.ringRules.Of(task) != 0:
		return RingRules
	case processorFlags != 0, anySet(f.processor, task):
		return Processor
	case f.flags.Of(task)&pfIOFlusher == pfIOFlusher:
		return Flusher
	case f.files.Of(task) != f.files.Of(leader), !allEqual(f.namespaces, task, leader):
		return OddThread
	}
	return nil
}
