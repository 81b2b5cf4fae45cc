package taskstate

import (
	"runtime"
	"slices"

	"drover/internal/linux/bpf"
)

type field = bpf.Field

const isX86 = runtime.GOARCH == "amd64"

// A pid is read in up to maxLevels namespaces, and the blob of the security modules up to blobWords words.
const maxLevels, blobWords = 8, 8

// taskFields are read for each thread. Those of its process are the same in all.
type taskFields struct {
	level         field
	pids          []field // for each level, the thread's id and the address of the namespace
	childrensPids field   // the pid namespace of its future children

	flags, atomicFlags, infoFlags, syscallWork field
	personality, exitSignal, seccompMode       field
	ringRules, autoReap, auditsTerminal        field
	processor                                  []field // zero unless it has a setting of the processor
	processorFlags                             uint64  // the bits of infoFlags that are such settings
	bansTSC                                    uint64  // the one of those that seccomp's strict mode sets
	permitted, keyRights                       field   // x86-64: the components of XSAVE that it may use; PKRU

	credentials           field
	blob                  []field // of the security modules
	session               field   // its session keyring
	sessionKeys           field   // how many keys that has
	threadKeys, groupKeys field   // likewise in its thread's and its process's keyring

	files, directories, directoryUsers, umask field
	namespaces, root, workingDirectory        []field

	memory, memoryFlags, defaultFlags, keys, executeOnlyKey field
}

func each(get func(string, ...string) field, structure string, names ...string) (found []field) {
	for _, name := range names {
		found = append(found, get(structure, name))
	}
	return found
}

func newTaskFields(l *bpf.Layout, task *bpf.Object) *taskFields {
	const t, m, c = "task_struct", "mm_struct", "cred"
	pid, cred, mm := task.Follow(t, "thread_pid"), task.Follow(t, "cred"), task.Follow(t, "mm")
	signal, fs, spaces := task.Follow(t, "signal"), task.Follow(t, "fs"), task.Follow(t, "nsproxy")
	f := &taskFields{
		level: pid.Field("pid", "level"), pids: pid.Array("pid", "numbers", 2*maxLevels, 8),

		flags: task.Field(t, "flags"), atomicFlags: task.Field(t, "atomic_flags"),
		infoFlags: task.Field(t, "thread_info.flags"), syscallWork: task.Optional(t, "thread_info.syscall_work"),
		personality: task.Field(t, "personality"), exitSignal: task.Field(t, "exit_signal"), seccompMode: task.Optional(t, "seccomp.mode"),
		ringRules: task.Optional(t, "io_uring_restrict"),
		autoReap:  signal.Optional("signal_struct", "autoreap"), auditsTerminal: signal.Optional("signal_struct", "audit_tty"),
		processor: slices.Concat(
			each(task.Optional, t, "thread.io_bitmap", "thread.iopl_emul", "core_cookie"),
			each(mm.Optional, m, "context.ldt", "context.lam_cr3_mask"),
		),
		keyRights: task.Optional(t, "thread.pkru"),

		credentials: task.Field(t, "cred"),

		files: task.Field(t, "files"), directories: task.Field(t, "fs"),
		directoryUsers: fs.Field("fs_struct", "users"), umask: fs.Field("fs_struct", "umask"),
		root: each(fs.Field, "fs_struct", "root.mnt", "root.dentry"), workingDirectory: each(fs.Field, "fs_struct", "pwd.mnt", "pwd.dentry"),
		namespaces:    each(spaces.Field, "nsproxy", "uts_ns", "ipc_ns", "mnt_ns", "net_ns", "cgroup_ns"),
		childrensPids: spaces.Field("nsproxy", "pid_ns_for_children"),

		memory: task.Field(t, "mm"), memoryFlags: mm.Field(m, "flags"), defaultFlags: mm.Field(m, "def_flags"),
		keys: mm.Optional(m, "context.pkey_allocation_map"), executeOnlyKey: mm.Optional(m, "context.execute_only_pkey"),
	}
	if l.Has(c, "security") {
		blob := cred.Follow(c, "security")
		for i := range uint64(blobWords) {
			f.blob = append(f.blob, blob.Word(8*i))
		}
	}
	if l.Has(c, "session_keyring") {
		count := func(keyring string) field { return cred.Follow(c, keyring).Field("key", "keys.nr_leaves_on_tree") }
		f.session, f.sessionKeys = cred.Field(c, "session_keyring"), count("session_keyring")
		f.threadKeys, f.groupKeys = count("thread_keyring"), count("process_keyring")
	}
	f.addArchitecture(l, task)
	return f
}

// addArchitecture sets the fields that have other places or bits in other kernels (arch/*/include/asm/thread_info.h).
func (f *taskFields) addArchitecture(l *bpf.Layout, task *bpf.Object) {
	const t = "task_struct"
	if !isX86 {
		f.bansTSC = 1 << 30 // TIF_TSC_SIGSEGV
		f.processorFlags = f.bansTSC
		return
	}
	flushesL1, bansCPUID, bansTSC := 10, 15, 16 // TIF_SPEC_L1D_FLUSH, TIF_NOCPUID and TIF_NOTSC
	if l.Has("mm_struct", "flags.__mm_flags") { // both have changed in Linux 6.18
		flushesL1, bansCPUID, bansTSC = 18, 20, 21
	}
	f.bansTSC = 1 << bansTSC
	f.processorFlags = 1<<flushesL1 | 1<<bansCPUID | f.bansTSC
	switch {
	case l.Has(t, "thread.fpu"): // before Linux 5.16 it has no permissions
		f.permitted = task.Optional(t, "thread.fpu.perm.__state_perm")
	default: // since Linux 6.16 it follows the task
		f.permitted = task.Word(l.Size(t) + l.Offset("fpu", "perm.__state_perm"))
	}
}

// mappingFields are read for each mapping.
type mappingFields struct {
	start, end, flags field
	file, operations  field // a mapping of the kernel's own, such as the vdso, has only the second
	hasPages          field // zero until a private page was written
}

func newMappingFields(vma *bpf.Object) *mappingFields {
	const v = "vm_area_struct"
	return &mappingFields{
		start: vma.Field(v, "vm_start"), end: vma.Field(v, "vm_end"), flags: vma.Field(v, "vm_flags"),
		file: vma.Field(v, "vm_file"), operations: vma.Field(v, "vm_ops"), hasPages: vma.Field(v, "anon_vma"),
	}
}

func allEqual(fields []field, a, b bpf.Record) bool {
	return !slices.ContainsFunc(fields, func(f field) bool { return f.Of(a) != f.Of(b) })
}

func anySet(fields []field, r bpf.Record) bool {
	return slices.ContainsFunc(fields, func(f field) bool { return f.Of(r) != 0 })
}
