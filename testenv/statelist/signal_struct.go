package statelist

// signalStruct is what the threads of a process share, apart from memory and files.
var signalStruct = Struct{"signal_struct", []Group{
	{Carried, `shared_pending flags group_exit_code group_stop_count is_child_subreaper has_child_subreaper posix_timers ignored_posix_timers
		real_timer it_real_incr it pids leader tty rlim oom_score_adj`, byCRIU},
	{Refused, "audit_tty tty_audit_buf autoreap", byTaskState},
	{Harmless, "next_posix_timer_id timer_create_restore_ids", "a new timer may get another id, which is free"},
	{Harmless, "oom_score_adj_min", "the copy may lower its score to that of the restore, which affects only the choice of the OOM killer"},
	{Harmless, "tty_old_pgrp", "it gets a second SIGHUP if a leader ends whose terminal has hung up"},
	{Harmless, "cputimer posix_cputimers utime stime cutime cstime gtime cgtime prev_cputime sum_sched_runtime", "CPU time counts from zero"},
	{Harmless, "nvcsw nivcsw cnvcsw cnivcsw min_flt maj_flt cmin_flt cmaj_flt inblock oublock cinblock coublock maxrss cmaxrss ioac pacct stats", statistics},
	{Harmless, "autogroup tick_dep_mask prog_cpu_slot", ofHost},
	{Harmless, `sigcnt live nr_threads quick_threads thread_head wait_chldexit curr_target multiprocess notify_count group_exec_task
		core_state seccomp_killed stats_lock cgroup_threadgroup_rwsem oom_flag_origin oom_mm oom_chosen_at oom_ran_at oom_max_wait
		cred_guard_mutex exec_step exec_update_lock`, bookkeeping},
}}

var sighandStruct = Struct{"sighand_struct", []Group{
	{Carried, "action", byCRIU},
	{Harmless, "siglock count signalfd_wqh", bookkeeping},
}}
