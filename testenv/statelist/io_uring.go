package statelist

// ofRings are the lists of an io_uring, and of what a thread keeps for its rings. See engine/iouring.
var ofRings = []Struct{
	{"io_ring_ctx", []Group{
		{Carried, `flags sq_entries cq_entries rings rings_rcu sq_array sq_sqes cached_sq_head cached_cq_tail user sq_region ring_region
			n_ring_pages n_sqe_pages ring_pages sqe_pages notify_method`, "drover"},
		{Refused, `file_table file_data nr_user_files file_alloc_start file_alloc_end buf_table buf_data user_bufs nr_user_bufs hpage_acct
			io_bl io_bl_xa io_buffers_comp io_buffers_cache io_buffers_pages io_buf_list zcrx_ctxs io_ev_fd has_evfd evfd_last_cq_tail
			personalities pers_next restrictions restricted bpf_filters bpf_ops loop_step iowq_limits iowq_limits_set param_region
			cq_wait_arg cq_wait_size clockid clock_offset int_flags`, "it is registered with the ring"},
		{Refused, `submitter_task task_complete lockless_cq work_llist work_list retry_llist syscall_iopoll iopoll_list poll_multi_queue
			hybrid_poll_time sq_creds sq_data sqo_sq_wait sqd_list sq_thread_idle`, "it needs a setup flag that is refused"},
		{Refused, `cq_extra cq_overflow_list check_cq defer_list drain_next drain_active drain_req nr_drained cancel_table cancel_table_locked
			cancelable_uring_cmd timeout_list ltimeout_list waitid_list futex_list fallback_llist work_head`, "it is empty unless a request is in flight"},
		{Harmless, "napi_list napi_lock napi_ht napi_busy_poll_dt napi_busy_poll_to napi_prefer_busy_poll napi_enabled napi_track_mode",
			"busy polling only shortens waits"},
		{Harmless, "compat drain_disabled off_timeout_used cq_timeouts cq_last_tm_flush cancel_seq poll_activated no_restart_until",
			"the next request that needs it sets it"},
		{Harmless, `refs uring_lock completion_lock timeout_lock mmap_lock tctx_lock tctx_list submit_state cqe_cached cqe_sentinel cq_wait
			cq_wait_nr poll_wq poll_wq_task_work poll_wq_rcu poll_wq_rcu_pending node_cache imu_cache apoll_cache netmsg_cache rw_cache cmd_cache
			uring_cache futex_cache msg_cache msg_lock locked_free_list locked_free_nr nr_req_allocated rsrc_node rsrc_cached_refs rsrc_backup_node
			rsrc_put_work rsrc_put_llist rsrc_ref_list rsrc_ref_lock rsrc_node_cache rsrc_quiesce rsrc_quiesce_wq dummy_ubuf hash_map mm_account
			fallback_work exit_work rcu ref_comp ring_sock kcov_handle`, "the kernel's bookkeeping"},
	}},
	{"io_uring_task", []Group{
		{Refused, "registered_rings", "the ring is registered"},
		{Refused, "inflight inflight_tracked cached_refs nr_notifs task_head task_list task_work tw_fallback", "it is empty unless a request is in flight"},
		{Harmless, "io_wq", "the kernel starts workers again; they lose a CPU affinity of their own"},
		{Harmless, "last task xa wait in_cancel in_idle restart_time last_restart fallback_work rcu", "the kernel's bookkeeping"},
	}},
}
