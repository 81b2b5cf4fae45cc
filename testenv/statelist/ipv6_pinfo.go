package statelist

// ipv6InfoStruct is the part of all IPv6 sockets.
var ipv6InfoStruct = Struct{"ipv6_pinfo", []Group{
	{Carried, "saddr daddr", "CRIU, or package carry"},
	{Carried, "hop_limit pmtudisc tclass rxopt srcprefs min_hopcount recverr recverr_rfc4884 dontfrag autoflowlabel autoflowlabel_set",
		"CRIU and package sockopt"},
	{Carried, "mcast_hops mcast_oif mc_loop mc_all ipv6_mc_list", "the hook for a tree's network"},
	{Refused, "opt ucast_oif sticky_pktinfo", "extension headers, and a route of its own: sockopt.ReadExtras"},
	{Refused, "cork", "CRIU and the doctor refuse a corked UDP socket"},
	{Harmless, "flow_label rcv_flowinfo sndflow repflow ipv6_fl_list frag_size",
		"flow labels and the size of fragments, which only tune"},
	{Harmless, "ipv6_ac_list rtalert_isolate", "anycast addresses and router alerts, which belong to the host's links"},
	{Harmless, "pktoptions rxpmtu", "what the last packet has said"},
	{Harmless, "final dst_cookie saddr_cache daddr_cache __unused_1 __unused_2 padding", "the kernel's bookkeeping"},
}}
