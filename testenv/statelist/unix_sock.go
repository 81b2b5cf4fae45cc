package statelist

// unixSockStruct is a unix socket.
var unixSockStruct = Struct{"unix_sock", []Group{
	{Listed, "sk", "struct sock"},
	{Carried, "addr path peer listener scm_stat inq_len",
		"CRIU, with the queued data and descriptors; between members of a set, package pairs"},
	{Harmless, "oob_skb recvmsg_inq scm_rights_notrunc", "the mark of urgent data, and how recvmsg reports what is left"},
	{Harmless, "iolock bindlock lock vertex peer_wq peer_wake", "the kernel's bookkeeping"},
}}
