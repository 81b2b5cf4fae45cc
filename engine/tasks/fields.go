package tasks

import (
	"slices"

	"drover/internal/linux/bpf"
)

type field = bpf.Field

// all asks for fields that every kernel has, and some for those that depend on its version or configuration.
func all(o *bpf.Object, structure string, names ...string) (found []field) {
	for _, name := range names {
		found = append(found, o.Field(structure, name))
	}
	return found
}

func some(o *bpf.Object, structure string, names ...string) (found []field) {
	for _, name := range names {
		found = append(found, o.Optional(structure, name))
	}
	return found
}

func allZero(fields []field, r bpf.Record) bool {
	return !slices.ContainsFunc(fields, func(f field) bool { return f.Of(r) != 0 })
}

func allEqual(fields []field, a, b bpf.Record) bool {
	return !slices.ContainsFunc(fields, func(f field) bool { return f.Of(a) != f.Of(b) })
}

// A pid is read in up to maxLevels namespaces, and credentials with up to maxGroups supplementary groups.
const maxLevels, maxGroups = 8, 32

// threadFields are read for each thread.
type threadFields struct {
	equal  []field // to those of the family's first thread
	unused []field // zero in every plain task
	shared []field // equal within a process, and in no two processes

	pending     field   // its signals
	vforked     field   // it is a child whose parent waits in vfork
	shadowStack []field // zero unless it has one

	level, frozen, jobs, ended field
	pids                       []field // each fourth number is the pid in one namespace
	children                   field   // points to childrenAt, unless there are any
	childrenAt                 uint64

	name                        []field
	clearTid, robustList, death field
	stack                       []field // its address, flags and size
	priority, policy, realTime  field
	resetsPolicy                field

	credentials, userLevel, groupList, groupCount field
	ids, capabilities, groups                     []field // ids ends with the securebits
}

func newThreadFields(l *bpf.Layout, task *bpf.Object) *threadFields {
	const t = "task_struct"
	cred, pid := task.Follow(t, "real_cred"), task.Follow(t, "thread_pid")
	groups := cred.Follow("cred", "group_info")
	return &threadFields{
		equal: slices.Concat(
			all(task, t, "personality", "atomic_flags", "seccomp.mode", "seccomp.filter_count", "cgroups"), // the flags have no_new_privs
			some(task, t, "loginuid"),
			task.Array(t, "thread.tls_array", 3, 8),
			all(task.Follow(t, "nsproxy"), "nsproxy", "uts_ns", "ipc_ns", "mnt_ns", "pid_ns_for_children", "net_ns", "time_ns", "time_ns_for_children", "cgroup_ns"),
			all(cred, "cred", "user_ns"),
			all(pid, "pid", "level"),
		),
		unused: slices.Concat(
			all(task, t, "ptrace", "syscall_dispatch.len", "thread.io_bitmap"),
			some(task, t, "io_uring", "utask", "syscall_dispatch.selector", "thread.iopl_emul", "thread.features"),
			[]field{task.Optional(t, "compat_robust_list", "futex.compat_robust_list")},
		),
		pending: task.Field(t, "pending.signal"), vforked: task.Field(t, "vfork_done"), shadowStack: some(task, t, "thread.features"),
		shared: all(task, t, "mm", "files", "fs", "sighand"),

		level: pid.Field("pid", "level"), frozen: task.Field(t, "frozen"), jobs: task.Field(t, "jobctl"), ended: task.Field(t, "exit_state"),
		pids: pid.Array("pid", "numbers", 4*maxLevels, 4), children: task.Field(t, "children.next"), childrenAt: l.Offset(t, "children"),

		name: task.Array(t, "comm", 2, 8), clearTid: task.Field(t, "clear_child_tid"), robustList: task.Field(t, "robust_list", "futex.robust_list"),
		death: task.Field(t, "pdeath_signal"), stack: all(task, t, "sas_ss_sp", "sas_ss_flags", "sas_ss_size"),
		priority: task.Field(t, "static_prio"), policy: task.Field(t, "policy"), realTime: task.Field(t, "rt_priority"),
		resetsPolicy: task.Field(t, "sched_reset_on_fork"),

		credentials: task.Field(t, "real_cred"), userLevel: cred.Follow("cred", "user_ns").Field("user_namespace", "level"),
		ids:          all(cred, "cred", "uid", "euid", "suid", "fsuid", "gid", "egid", "sgid", "fsgid", "securebits"),
		capabilities: slices.Concat(capabilitySets(cred)...),
		groupList:    cred.Field("cred", "group_info"), groupCount: groups.Field("group_info", "ngroups"), groups: groups.Array("group_info", "gid", maxGroups, 4),
	}
}

// capabilitySets asks for each set in halves, because it is not aligned before Linux 6.3.
func capabilitySets(cred *bpf.Object) (sets [][]field) {
	for _, name := range []string{"cap_inheritable", "cap_permitted", "cap_effective", "cap_bset", "cap_ambient"} {
		sets = append(sets, cred.Array("cred", name, 2, 4))
	}
	return sets
}

// processFields are read for each process.
type processFields struct {
	program, directories, equal []field // all equal to the parent's
	unused                      []field // zero in every plain fork
	pending                     field   // its signals

	signalFlags, timers, exitSignal, memoryFlags field
	memorySettings                               uint64 // the memoryFlags of PR_SET_THP_DISABLE and PR_SET_MDWE
	pid, terminal                                field
	groups                                       []field // the struct pid of the thread, process, group and session

	actions, limits, sections     []field
	alarmSet, alarmAt, alarmEvery field
	oomScore, umask, dumpable     field
}

func newProcessFields(l *bpf.Layout, task *bpf.Object) *processFields {
	const t, s, m = "task_struct", "signal_struct", "mm_struct"
	signal, mm, fs := task.Follow(t, "signal"), task.Follow(t, "mm"), task.Follow(t, "fs")
	f := &processFields{
		program:     slices.Concat(all(mm.Follow(m, "exe_file"), "file", "f_path.mnt", "f_path.dentry"), mm.Array(m, "saved_auxv", 44, 8)),
		directories: all(fs, "fs_struct", "root.mnt", "root.dentry", "pwd.mnt", "pwd.dentry"),
		equal:       some(mm, m, "membarrier_state", "context.pkey_allocation_map"),
		pending:     signal.Field(s, "shared_pending.signal"),
		unused: slices.Concat(
			all(signal, s, "is_child_subreaper"), signal.Array(s, "it", 4, 8), // timers of CPU time
			all(mm, m, "locked_vm", "pinned_vm"), some(mm, m, "ioctx_table", "context.ldt", "context.lam_cr3_mask"),
		),
		signalFlags: signal.Field(s, "flags"), timers: signal.Field(s, "next_posix_timer_id", "posix_timer_id"),
		exitSignal: task.Field(t, "exit_signal"), memoryFlags: mm.Field(m, "flags"),
		pid: task.Field(t, "thread_pid"), terminal: signal.Field(s, "tty"), groups: signal.Array(s, "pids", 4, 8),

		actions: task.Follow(t, "sighand").Array("sighand_struct", "action", 64*4, 8), limits: signal.Array(s, "rlim", 16*2, 8),
		sections: all(mm, m, "start_code", "end_code", "start_data", "end_data", "start_stack", "start_brk", "brk", "arg_start", "arg_end", "env_start", "env_end"),
		alarmSet: signal.Field(s, "real_timer.is_queued", "real_timer.state"), alarmAt: signal.Field(s, "real_timer.node.expires"),
		alarmEvery: signal.Field(s, "it_real_incr"), oomScore: signal.Field(s, "oom_score_adj"), umask: fs.Field("fs_struct", "umask"),
	}
	if f.memorySettings = 1<<24 | 1<<28 | 1<<29; l.Has(m, "flags.__mm_flags") { // before Linux 6.18 the next has another meaning
		f.memorySettings |= 1 << 23
	}
	if f.dumpable = f.memoryFlags; l.Has(t, "exec_state") {
		f.dumpable = task.Follow(t, "exec_state").Field("task_exec_state", "dumpable")
	}
	return f
}

// mappingFields are read for each mapping.
type mappingFields struct {
	start, end, flags, offset field
	operations, hasPages      field // the first is zero for private anonymous memory, the second until a page was written
	mount, name, mode         field // of its open file
}

func newMappingFields(vma *bpf.Object) *mappingFields {
	const v = "vm_area_struct"
	file := vma.Follow(v, "vm_file")
	return &mappingFields{
		start: vma.Field(v, "vm_start"), end: vma.Field(v, "vm_end"), flags: vma.Field(v, "vm_flags"), offset: vma.Field(v, "vm_pgoff"),
		operations: vma.Field(v, "vm_ops"), hasPages: vma.Field(v, "anon_vma"),
		mount: file.Field("file", "f_path.mnt"), name: file.Field("file", "f_path.dentry"), mode: file.Field("file", "f_mode"),
	}
}

// fileFields are read for each descriptor.
type fileFields struct {
	operations, flags, position, references field
	mount, name, mode, locks                field
	signals                                 field   // of a signalfd, inverted
	task                                    []field // of a pidfd: its struct pid is in the first before Linux 6.9, and else in the second
	owner                                   []field // zero unless the file has an owner or a signal for SIGIO
}

func newFileFields(file *bpf.Object) *fileFields {
	const f = "file"
	inode := file.Follow(f, "f_inode")
	return &fileFields{
		operations: file.Field(f, "f_op"), flags: file.Field(f, "f_flags"), position: file.Field(f, "f_pos"), references: file.Field(f, "f_ref", "f_count"),
		mount: file.Field(f, "f_path.mnt"), name: file.Field(f, "f_path.dentry"), mode: inode.Field("inode", "i_mode"), locks: inode.Field("inode", "i_flctx"),
		signals: file.Follow(f, "private_data").Field("signalfd_ctx", "sigmask"),
		task:    []field{file.Field(f, "private_data"), inode.Field("inode", "i_private")},
		owner:   []field{file.Field(f, "f_owner.pid", "f_owner"), file.Optional(f, "f_owner.signum")},
	}
}
