package statelist

// sockStruct is the part that all sockets have.
var sockStruct = Struct{"sock", []Group{
	{Listed, "__sk_common", "struct sock_common"},
	{Carried, `sk_type sk_shutdown sk_max_ack_backlog sk_rcvbuf sk_sndbuf sk_userlocks sk_rcvtimeo sk_sndtimeo sk_rcvlowat
		sk_priority sk_mark sk_lingertime sk_no_check_tx sk_scm_credentials sk_scm_security sk_security`,
		"CRIU, or package carry"},
	{Carried, "sk_write_queue sk_send_head tcp_rtx_queue sk_receive_queue", "CRIU; unread UDP datagrams are lost, as on a network"},
	{Carried, `sk_peek_off sk_ll_usec sk_tsflags sk_bind_phc sk_max_pacing_rate sk_scm_recv_flags sk_scm_pidfd sk_scm_rights
		sk_clockid sk_txtime_deadline_mode sk_txtime_report_errors`,
		"package sockopt"},
	{Carried, "sk_uid", "package sockopt; the doctor refuses firewall rules that would see another creator in the socket's file"},
	{Carried, "sk_cgrp_data sk_memcg", "the copy is made in the tree's cgroup"},
	{Refused, "sk_protocol sk_prot_creator",
		"the doctor and CRIU refuse all but TCP, UDP, ICMP and raw sockets; a multipath listener becomes plain TCP"},
	{Refused, "sk_filter", "CRIU carries a classic filter, and refuses eBPF"},
	{Refused, "sk_reuseport_cb", "a classic program and the order of its group are carried, and sockopt.ReadExtras finds eBPF"},
	{Refused, "sk_policy sk_validate_xmit_skb", "an IPsec policy, or TLS in a network card: sockopt.ReadExtras"},
	{Refused, "sk_ack_backlog", "a dump waits until TCP connections are accepted"},
	{Carried, "sk_peer_cred",
		"engine/criu/unixusers.go and peerusers.go, and package pairs; a user's connection with itself names root, which gives it nothing " +
			"over its own process, and a server asks a datagram for its sender"},
	{Harmless, "sk_peer_pid", "it can name a process of drover; a pid may have been reused anyway, so it is no ground for trust"},
	{Harmless, "sk_err sk_err_soft sk_error_queue", "a failed connection stays closed, and a datagram socket may miss an error anyway"},
	{Harmless, "sk_user_data sk_bpf_storage sk_bpf_cb_flags sk_user_frags",
		"state of the host's BPF programs, tunnels and devices; a tree with such a descriptor is refused"},
	{Harmless, "sk_busy_poll_budget sk_prefer_busy_poll sk_reserved_mem sk_txrehash sk_no_check_rx", "tuning"},
	{Harmless, "sk_drops sk_drop_counters sk_stamp sk_zckey sk_tskey sk_disconnects sk_ino", "counters, numbers and times"},
	{Harmless, `sk_rx_dst sk_rx_dst_ifindex sk_rx_dst_cookie sk_dst_cache sk_dst_pending_confirm sk_napi_id sk_route_caps sk_gso_type
		sk_gso_max_segs sk_gso_max_size sk_gso_disabled sk_txhash sk_tx_queue_mapping_jiffies sk_pacing_rate sk_pacing_status
		sk_pacing_shift`,
		"what the kernel has learnt of the host's routes and links"},
	{Harmless, `sk_backlog sk_wq sk_wq_raw sk_socket sk_lock sk_callback_lock sk_peer_lock sk_forward_alloc sk_write_pending
		sk_omem_alloc sk_wmem_alloc sk_wmem_queued sk_tsq_flags sk_frag sk_use_task_frag sk_allocation sk_timer
		tcp_retransmit_timer mptcp_retransmit_timer sk_kern_sock sk_xnet sk_data_ready sk_state_change sk_write_space
		sk_error_report sk_backlog_rcv sk_destruct sk_rcu sk_freeptr ns_tracker sk_bind2_node`,
		"the kernel's bookkeeping"},
	{Harmless, `sk_scm_unused sk_txtime_unused __cacheline_group_begin__sock_write_rx __cacheline_group_end__sock_write_rx
		__cacheline_group_begin__sock_read_rx __cacheline_group_end__sock_read_rx __cacheline_group_begin__sock_read_rxtx
		__cacheline_group_end__sock_read_rxtx __cacheline_group_begin__sock_write_rxtx __cacheline_group_end__sock_write_rxtx
		__cacheline_group_begin__sock_write_tx __cacheline_group_end__sock_write_tx __cacheline_group_begin__sock_read_tx
		__cacheline_group_end__sock_read_tx`,
		"no state"},
}}
