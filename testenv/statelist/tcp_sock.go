package statelist

// tcpSockStruct is a TCP socket.
var tcpSockStruct = Struct{"tcp_sock", []Group{
	{Listed, "inet_conn", "struct inet_connection_sock"},
	{Carried, `rcv_nxt copied_seq write_seq snd_nxt snd_una snd_wl1 snd_wnd max_window rcv_wnd rcv_wup tsoffset tcp_usec_ts rx_opt
		tcp_header_len mss_cache nonagle keepalive_time keepalive_intvl keepalive_probes`,
		"CRIU, or package carry"},
	{Carried, "notsent_lowat recvmsg_inq thin_lto save_syn tcp_tx_delay linger2", "package sockopt"},
	{Refused, "md5sig_info ao_info af_specific", "keys of TCP MD5 and TCP-AO: sockopt.ReadExtras"},
	{Refused, "is_mptcp", "see icsk_ulp_ops"},
	{Harmless, `ecn_flags delivered_ce received_ce received_ce_pending received_ecn_bytes delivered_ecn_bytes accecn_opt_tstamp
		accecn_opt_sent_w_dsack accecn_minlen accecn_opt_demand accecn_fail_mode saw_accecn_opt est_ecnfield prev_ecnfield
		syn_ect_snt syn_ect_rcv`,
		"only a handshake turns ECN on; without it, losses tell of congestion"},
	{Harmless, `window_clamp rcv_ssthresh rcv_mwnd_seq rcvq_space rcv_rtt_est rcv_rtt_last_tsecr rcv_collapse_credit scaling_ratio
		advmss`,
		"the receive window grows again, up to the socket's buffer"},
	{Harmless, "out_of_order_queue ooo_last_skb duplicate_sack selective_acks recv_sack_cache highest_sack sacked_out is_sack_reneg",
		"what is not acknowledged is sent again"},
	{Harmless, "urg_data urg_seq snd_up", "the mark of urgent data that has not been read"},
	{Harmless, `fastopen_connect fastopen_no_cookie fastopen_client_fail fastopen_req fastopen_rsk syn_data syn_fastopen
		syn_fastopen_exp syn_fastopen_ch syn_data_acked syn_fastopen_child saved_syn syn_smc smc_hs_congested`,
		"what the handshake was like"},
	{Harmless, `reordering gso_segs snd_cwnd snd_cwnd_cnt snd_cwnd_clamp snd_cwnd_used snd_cwnd_stamp snd_ssthresh prior_cwnd
		prior_ssthresh prr_out prr_delivered lost_out retrans_out packets_out max_packets_out is_cwnd_limited cwnd_usage_seq
		tlp_high_seq tlp_retrans high_seq undo_marker undo_retrans frto rack srtt_us rttvar_us mdev_us mdev_max_us rtt_min
		rtt_seq rate_delivered rate_interval_us rate_app_limited app_limited pkts_acked_ewma snd_sml pushed_seq mtu_info
		mtu_probe rtx_skip_used final_rto drop_wait orphan_restart rto_rep_cnt rto_rep_stamp rto_rep_seq rto_rtt_cutoff`,
		"what TCP learns again on the new path"},
	{Harmless, `lost delivered bytes_acked bytes_sent bytes_received bytes_retrans segs_in segs_out data_segs_in data_segs_out
		split_skbs dsack_dups reord_seen total_retrans total_rto total_rto_recoveries total_rto_time timeout_rehash plb_rehash
		rcv_ooopack sack_revisits late_drops keepalive_late_drops chrono_type chrono_start chrono_stat`,
		"statistics"},
	{Harmless, `first_tx_mstamp delivered_mstamp lsndtime tcp_wstamp_ns tcp_clock_cache tcp_mstamp rcv_tstamp last_oow_ack_time
		retrans_stamp rto_stamp orphan_stamp keepalive_drop_tstamp pacing_timer compressed_ack_timer timer_put_off timer_node`,
		"times and timers, which start again"},
	{Harmless, "bpf_tcp_ops_flags bpf_sock_ops_cb_flags bpf_chg_cc_inprogress", "state of the host's BPF programs"},
	{Harmless, `repair repair_queue pred_flags retransmit_skb_hint lost_skb_hint lost_cnt_hint tsorted_sent_queue tsq_node
		compressed_ack compressed_ack_rcv_nxt dup_ack_counter`,
		"the kernel's bookkeeping"},
	{Harmless, `unused unused2 __cacheline_group_begin__tcp_sock_read_tx __cacheline_group_end__tcp_sock_read_tx
		__cacheline_group_begin__tcp_sock_read_txrx __cacheline_group_end__tcp_sock_read_txrx
		__cacheline_group_begin__tcp_sock_read_rx __cacheline_group_end__tcp_sock_read_rx
		__cacheline_group_begin__tcp_sock_write_tx __cacheline_group_end__tcp_sock_write_tx
		__cacheline_group_begin__tcp_sock_write_txrx __cacheline_group_end__tcp_sock_write_txrx
		__cacheline_group_begin__tcp_sock_write_rx __cacheline_group_end__tcp_sock_write_rx`,
		"no state"},
}}
