package statelist

// connectionSockStruct is the part of TCP that listeners and connections share.
var connectionSockStruct = Struct{"inet_connection_sock", []Group{
	{Listed, "icsk_inet", "struct inet_sock"},
	{Carried, "icsk_ca_ops icsk_ca_setsockopt icsk_syn_retries icsk_user_timeout icsk_rto_max icsk_af_ops",
		"package sockopt; the operations follow from the addresses"},
	{Refused, "icsk_ulp_ops icsk_ulp_data icsk_clean_acked",
		"kernel TLS, multipath TCP and other layers: the connection is refused, or reset by consent"},
	{Refused, "icsk_accept_queue",
		"a dump waits until it is empty; its options are carried, but a listener's own Fast Open key is reset"},
	{Harmless, `icsk_rto icsk_rto_min icsk_delack_max icsk_pmtu_cookie icsk_ca_state icsk_ca_initialized icsk_ca_dst_locked
		icsk_ca_priv icsk_ack icsk_mtup icsk_ext_hdr_len`,
		"tuning, and what TCP learns again on the new path"},
	{Harmless, `icsk_delack_timer icsk_keepalive_timer icsk_retransmit_timer mptcp_tout_timer icsk_timeout icsk_pending
		icsk_retransmits icsk_backoff icsk_probes_out icsk_probes_tstamp`,
		"timers, which start again"},
	{Harmless, "icsk_bind_hash icsk_bind2_hash icsk_sync_mss unhashed_state", "the kernel's bookkeeping"},
}}
