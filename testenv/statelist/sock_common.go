package statelist

// sockCommonStruct has a socket's addresses.
var sockCommonStruct = Struct{"sock_common", []Group{
	{Carried, "skc_family skc_state skc_addrpair skc_daddr skc_rcv_saddr skc_portpair skc_dport skc_num skc_v6_daddr skc_v6_rcv_saddr",
		"CRIU, or package carry; an address of the host becomes the target's"},
	{Carried, "skc_reuse skc_reuseport skc_ipv6only skc_bound_dev_if skc_net skc_flags", "CRIU, and packages carry and sockopt"},
	{Carried, "skc_prot", "it follows from the protocol: see sk_protocol and icsk_ulp_ops"},
	{Harmless, "skc_cookie skc_incoming_cpu skc_bypass_prot_mem", "a number for the host's BPF programs, and tuning"},
	{Harmless, "skc_listener skc_tw_dr skc_rcv_wnd skc_window_clamp skc_tw_rcv_nxt skc_tw_snd_nxt",
		"only of handshakes and ended connections, which no process has"},
	{Harmless, `skc_hash skc_u16hashes skc_net_refcnt skc_bind_node skc_portaddr_node skc_node skc_nulls_node skc_tx_queue_mapping
		skc_rx_queue_mapping skc_refcnt skc_rxhash skc_dontcopy_begin skc_dontcopy_end`,
		"the kernel's bookkeeping"},
}}
