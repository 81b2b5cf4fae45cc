package statelist

// inetSockStruct is the part of all internet sockets.
var inetSockStruct = Struct{"inet_sock", []Group{
	{Listed, "sk pinet6", "struct sock and struct ipv6_pinfo"},
	{Carried, "inet_saddr inet_sport is_icsk hdrincl nodefrag freebind", "CRIU, or package carry"},
	{Carried, `inet_flags cmsg_flags uc_ttl tos min_ttl pmtudisc local_port_range recverr recverr_rfc4884 transparent
		bind_address_no_port convert_csum`,
		"CRIU and package sockopt"},
	{Carried, "mc_ttl mc_index mc_addr mc_list mc_loop mc_all", "the hook for a tree's network"},
	{Refused, "uc_index inet_opt", "sockopt.ReadExtras; a TCP connection loses the options that echo its client's"},
	{Refused, "cork", "CRIU and the doctor refuse a corked UDP socket"},
	{Harmless, "inet_id rcv_tos ipv6_fl_list defer_connect", "numbers in headers, and a Fast Open connect that has sent nothing"},
}}
