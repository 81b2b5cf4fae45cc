package statelist

// udpSockStruct is a UDP socket.
var udpSockStruct = Struct{"udp_sock", []Group{
	{Listed, "inet", "struct inet_sock"},
	{Carried, "udp_flags gso_size encap_type encap_rcv", "package sockopt"},
	{Refused, "pending len", "CRIU and the doctor refuse a corked socket"},
	{Harmless, "encap_err_rcv encap_err_lookup encap_destroy gro_receive gro_complete tunnel_list",
		"a tunnel of the host's kernel that uses the socket, and stays"},
	{Harmless, "udp_prod_queue reader_queue", "unread datagrams are lost, as on a network"},
	{Harmless, "pcflag pcslen pcrlen", "UDP-Lite then has a checksum over all data"},
	{Harmless, "udp_lrpa_hash udp_lrpa_node conn_seq forward_deficit forward_threshold peeking_with_offset drop_counters",
		"the kernel's bookkeeping"},
}}
