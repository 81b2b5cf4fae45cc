package statelist

// taskStruct is a thread. Where a reason names CRIU, package tasks does the same for the threads that it hides from CRIU.
var taskStruct = Struct{"task_struct", []Group{
	{Listed, `thread_info thread flags atomic_flags exec_state futex rseq seccomp nsproxy fs real_fs files signal sighand
		cred real_cred security mm active_mm`, "see their lists; flags and atomic_flags are in that of PF_, and security in that of lsm_blob_sizes"},

	{Carried, `pid tgid thread_pid pid_links real_parent parent children sibling group_leader thread_node thread_group
		exit_state exit_code jobctl __state saved_state`, "CRIU rebuilds the tree, with its zombies and stopped processes"},
	{Carried, `comm clear_child_tid pdeath_signal blocked real_blocked saved_sigmask restore_sigmask pending sas_ss_sp sas_ss_size
		sas_ss_flags robust_list compat_robust_list rseq_sig rseq_len loginuid user_dumpable stack`, byCRIU},
	{Carried, "restart_block", "package calls"},
	{Carried, `static_prio normal_prio prio rt_priority policy sched_class sched_reset_on_fork cpus_ptr user_cpus_ptr cpus_mask
		nr_cpus_allowed io_context timer_slack_ns cgroups cg_list sched_task_group mems_allowed`, "CRIU and worker/tree/settings"},
	{Carried, "personality", byTaskState},

	{Refused, "syscall_dispatch io_uring_restrict l1d_flush_kill core_cookie", byTaskState},
	{Refused, "exit_signal", "package taskstate, unless it is SIGCHLD"},
	{Refused, "ptrace ptraced ptrace_entry ptrace_message last_siginfo ptracer_cred", "the doctor and CRIU refuse a tracer"},
	{Refused, "vfork_done", "the doctor and CRIU refuse a parent that waits in vfork"},
	{Refused, "dl pushable_dl_tasks", "the doctor refuses SCHED_DEADLINE"},
	{Refused, "sysvsem", "the doctor and each dump refuse a lock with SEM_UNDO"},
	{Refused, "perf_event_ctxp perf_event_mutex perf_event_list perf_recursion perf_ctx_data", "a service's own events need a descriptor that CRIU refuses"},
	{Refused, "io_uring", "it lists the rings that the thread has used, which move or are refused with their descriptors"},

	{Harmless, "utime stime gtime prev_cputime vtime posix_cputimers posix_cputimers_work", "CPU time counts from zero; CRIU carries what is left of timers"},
	{Harmless, "start_time start_boottime", "the copy has a later start in /proc/PID/stat"},
	{Harmless, "mempolicy il_prev il_weight pref_node_fork", "a NUMA policy affects only speed, and the doctor warns of it"},
	{Harmless, "default_timer_slack_ns", "it is used only by a thread that resets its timer slack"},
	{Harmless, "sessionid audit_context", "the target's audit log gives the copy a session of its own"},
	{Harmless, "set_child_tid", "the kernel uses it only when the thread starts"},
	{Harmless, "sysvshm", "it matters only to the host's kernel.shm_rmid_forced"},
	{Harmless, "pi_state_list pi_state_cache pi_waiters pi_top_task pi_blocked_on", "the kernel rebuilds them from the futexes when the waits go on"},
	{Harmless, "parent_exec_id self_exec_id", "they only turn an exit signal into SIGCHLD"},
	{Harmless, "cached_requested_key", "a cache that lasts for one system call"},
	{Harmless, `nvcsw nivcsw min_flt maj_flt ioac acct_rss_mem1 acct_vm_mem1 acct_timexpd stats sched_info delays rss_stat
		last_switch_count last_switch_time`, statistics},
	{Harmless, `on_cpu on_rq is_blocked wake_entry wakee_flips wants_idle_core wakee_flip_decay_ts last_wakee recent_used_cpu wake_cpu se rt
		dl_server sched_throttle_work throttle_node throttled throttle_skips preempt_notifiers max_allowed_capacity migration_pending
		migration_disabled migration_flags pushable_tasks sched_contributes_to_load sched_migrated sched_task_hot sched_remote_wakeup
		sched_rt_mutex tick_dep_mask closid rmid psi_flags mems_allowed_seq cpuset_mem_spread_rotor cpuset_slab_spread_rotor
		numa_scan_seq numa_scan_period numa_scan_period_max numa_preferred_nid numa_migrate_retry node_stamp last_task_numa_placement
		last_sum_exec_runtime numa_work numa_group numa_faults total_numa_faults numa_faults_locality numa_pages_migrated
		nr_dirtied nr_dirtied_pause dirty_paused_when nr_foreign_dirtied nr_foreign_folios foreign_paused_when sequential_io sequential_io_avg
		throttle_disk throttle_queue use_memdelay memcg_nr_pages_over_high btrace_seq utask bpf_storage reported_split_lock
		curr_ret_stack curr_ret_depth ret_stack ftrace_timestamp trace_overrun tracing_graph_pause trace_recursion kretprobe_instances
		rethooks patch_state unwind_info`, ofHost},
	{Harmless, `usage __pad tasks system_node frozen no_cgroup_migration worker_private nameidata task_works stack_canary stack_vm_area
		stack_refcount kstack_offset init_private_fork_class
		rcu rcu_users rcu_read_lock_nesting rcu_read_unlock_special rcu_node_entry rcu_blocked_node rcu_tasks_nvcsw rcu_tasks_holdout
		rcu_tasks_idx rcu_tasks_idle_cpu rcu_tasks_holdout_list rcu_tasks_exit_cpu rcu_tasks_exit_list trc_reader_nesting trc_reader_scp
		trc_ipi_to_cpu trc_reader_special trc_holdout_list trc_blkd_node trc_blkd_cpu
		in_execve in_iowait in_user_fault in_memstall in_eventfd in_thrashing in_nf_duplicate in_lru_fault pasid_activated
		alloc_lock pi_lock wake_q blocked_on blocked_lock blocked_donor blocker splice_lock futex_exit_mutex futex_state
		journal_info journal_reclaim_left journal_reclaim_end bio_list plug reclaim_state capture_control backing_dev_info
		ipi_mask rseq_event_mask mm_cid last_mm_cid migrate_from_cpu mm_cid_active cid_work tlb_ubc splice_pipe task_frag lazy_mmu_state
		memcg_in_oom memcg_oom_gfp_mask memcg_oom_order active_memcg objcg remote_access_mm kmap_ctrl pagefault_disabled
		faults_disabled_mapping oom_reaper_list oom_reaper_timer bpf_ctx bpf_may_goto_state bpf_net_context bpf_init_prog_state
		mce_vaddr mce_kflags mce_addr mce_ripv mce_whole_page __mce_reserved mce_kill_me mce_count`, bookkeeping},
}}

// taskFlags has the bits of task_struct.flags and atomic_flags that a program can set. They are macros, which BTF lacks.
var taskFlags = Struct{"PF_", []Group{
	{Carried, "PFA_NO_NEW_PRIVS", byCRIU},
	{Carried, `PF_MCE_PROCESS PF_MCE_EARLY PFA_SPEC_SSB_DISABLE PFA_SPEC_SSB_FORCE_DISABLE PFA_SPEC_SSB_NOEXEC PFA_SPEC_IB_DISABLE
		PFA_SPEC_IB_FORCE_DISABLE`, byTaskState},
	{Refused, "PF_MEMALLOC_NOIO PF_LOCAL_THROTTLE", "package taskstate refuses PR_SET_IO_FLUSHER"},
	{Harmless, "PF_FORKNOEXEC", "a parent may call setpgid for a child that has executed a program"},
	{Harmless, "PF_RANDOMIZE PF_SUPERPRIV PF_NPROC_EXCEEDED", "the next execve sets them anew, or only accounting reads them"},
}}

var threadInfo = Struct{"thread_info", []Group{
	{Listed, "syscall_work", "see its list"},
	{Refused, "flags", "package taskstate refuses bans on RDTSC and CPUID, and flushes of the L1 cache; the other bits follow from other state"},
	{Harmless, "status cpu preempt_count preempt", bookkeeping},
}}

var syscallWork = Struct{"syscall_work_bit", []Group{
	{Carried, "SYSCALL_WORK_BIT_SECCOMP", byCRIU},
	{Refused, "SYSCALL_WORK_BIT_SYSCALL_USER_DISPATCH", byTaskState},
	{Refused, "SYSCALL_WORK_BIT_SYSCALL_TRACE SYSCALL_WORK_BIT_SYSCALL_EMU SYSCALL_WORK_BIT_SYSCALL_EXIT_TRAP", "only a tracer sets them"},
	{Harmless, "SYSCALL_WORK_BIT_SYSCALL_TRACEPOINT SYSCALL_WORK_BIT_SYSCALL_AUDIT SYSCALL_WORK_BIT_SYSCALL_RSEQ_SLICE", ofHost},
}}

var taskExecState = Struct{"task_exec_state", []Group{
	{Carried, "dumpable user_ns", byCRIU},
	{Harmless, "count rcu", bookkeeping},
}}

var futexSchedData = Struct{"futex_sched_data", []Group{
	{Carried, "robust_list compat_robust_list", byCRIU},
	{Harmless, "pi_state_list pi_state_cache exit_mutex state", bookkeeping},
}}

var rseqData = Struct{"rseq_data", []Group{
	{Carried, "usrptr len sig", byCRIU},
	{Harmless, "event ids", bookkeeping},
	{Harmless, "slice", "longer time slices affect only speed"},
}}

var seccomp = Struct{"seccomp", []Group{
	{Carried, "mode filter_count filter", byCRIU},
}}

var nsproxy = Struct{"nsproxy", []Group{
	{Refused, "uts_ns ipc_ns mnt_ns net_ns cgroup_ns time_ns",
		"CRIU and drover carry a tree's own; the doctor refuses most nested ones, and package taskstate those of a single thread"},
	{Refused, "time_ns_for_children pid_ns_for_children", "the doctor and each dump refuse one that is not the process's own"},
	{Harmless, "count", bookkeeping},
}}

var fsStruct = Struct{"fs_struct", []Group{
	{Carried, "umask root pwd", "CRIU; package taskstate for a thread that has its own, which is refused with another root"},
	{Refused, "users", "the doctor and each dump refuse processes that share one, and package taskstate some of a process's threads"},
	{Harmless, "lock seq path_seq in_exec", bookkeeping},
}}

var filesStruct = Struct{"files_struct", []Group{
	{Carried, "fdt fdtab fd_array close_on_exec_init open_fds_init full_fds_bits_init next_fd", "CRIU and package carry"},
	{Refused, "count", "CRIU carries processes that share one; package taskstate refuses a thread that has its own"},
	{Harmless, "resize_in_progress resize_wait file_lock", bookkeeping},
}}
