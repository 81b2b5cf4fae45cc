package conns

import (
	"encoding/binary"
	"math/bits"
	"net/netip"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/linux/bpf"
)

// fields are the kernel's fields that are read for each descriptor.
type fields struct {
	bpf.Socket
	operations, flags, refs, network bpf.Field

	watchers [3]bpf.Field // the first links of the list of epoll entries that watch the file
	signals  []bpf.Field  // zero unless the file has an owner or a signal for SIGIO
	unusual  []bpf.Field  // zero in every socket that is carried
	options  []bpf.Field  // change with each option of sockopt.OfConnection: see checkOptions
	options6 []bpf.Field  // the same for IPv6 alone

	local4, peer4, localPort, peerPort                bpf.Field
	local6, peer6                                     [2]bpf.Field
	rcvNxt, copiedSeq, writeSeq, sndUna               bpf.Field
	sndWl1, sndWnd, maxWindow, rcvWnd, rcvWup         bpf.Field
	mssClamp, stamps, sack, scales, sndScale, rcScale bpf.Field
	tsOffset, segsOut, sndBuf, rcvBuf, bufLocks       bpf.Field
}

func newFields(file *bpf.Object) *fields {
	f := &fields{Socket: bpf.NewSocket(file)}
	f.operations, f.flags = file.Field("file", "f_op"), file.Field("file", "f_flags")
	f.refs = file.Field("file", "f_ref", "f_count")
	f.signals = []bpf.Field{file.Field("file", "f_owner.pid", "f_owner"), file.Optional("file", "f_owner.signum")}
	f.network = f.Sock.Follow("sock_common", "skc_net.net").Field("net", "ns.inum")
	list := file.Follow("file", "f_ep")
	first := list.Follow("hlist_head", "first")
	f.watchers = [3]bpf.Field{list.Field("hlist_head", "first"), first.Field("hlist_node", "next"), first.Follow("hlist_node", "next").Field("hlist_node", "next")}
	six := f.Sock.Follow("inet_sock", "pinet6")
	f.addUnusual(six)
	f.addOptions(six)
	f.addState()
	return f
}

// all asks for fields that every kernel has, and some for those that depend on its version or configuration.
func all(o *bpf.Object, structure string, names ...string) (found []bpf.Field) {
	for _, name := range names {
		found = append(found, o.Field(structure, name))
	}
	return found
}

func some(o *bpf.Object, structure string, names ...string) (found []bpf.Field) {
	for _, name := range names {
		found = append(found, o.Optional(structure, name))
	}
	return found
}

// addUnusual lists what leaves a socket to CRIU.
func (f *fields) addUnusual(six *bpf.Object) {
	for _, group := range [][]bpf.Field{
		all(f.Inode, "inode", "i_flctx"), // a lock
		all(f.Sock, "sock_common", "skc_bound_dev_if"),
		all(f.Sock, "sock", "sk_err", "sk_error_queue.qlen", "sk_shutdown", "sk_filter", "sk_user_data"),
		f.policies(),
		all(f.Sock, "inet_sock", "mc_list"),
		all(f.Sock.Follow("inet_sock", "inet_opt"), "ip_options_rcu", "opt.optlen"), // FixSegments leaves an empty list
		all(f.Sock, "inet_connection_sock", "icsk_ulp_ops"),                         // such as TLS
		all(f.Sock, "tcp_sock", "out_of_order_queue.rb_node", "urg_data", "repair", "fastopen_rsk"),
		some(f.Sock, "tcp_sock", "md5sig_info", "ao_info", "tcp_usec_ts"),
		all(six, "ipv6_pinfo", "opt", "ipv6_mc_list"),
	} {
		f.unusual = append(f.unusual, group...)
	}
}

// policies returns the socket's IPsec policies, unless the kernel is built without them.
func (f *fields) policies() []bpf.Field {
	if !f.Sock.Has("sock", "sk_policy") {
		return nil
	}
	return f.Sock.Array("sock", "sk_policy", 2, 8)
}

func (f *fields) addOptions(six *bpf.Object) {
	for _, group := range [][]bpf.Field{
		all(f.Inode, "inode", "i_uid", "i_gid"),
		some(f.Sock, "sock_common", "skc_family", "skc_flags", "skc_reuse", "skc_reuseport", "skc_ipv6only"),
		some(f.Sock, "sock", "sk_priority", "sk_rcvlowat", "sk_mark", "sk_sndtimeo", "sk_rcvtimeo", "sk_no_check_tx", "sk_lingertime",
			"sk_tsflags", "sk_max_pacing_rate", "sk_ll_usec", "sk_peek_off"),
		some(f.Sock, "inet_sock", "inet_flags", "cmsg_flags", "recverr", "freebind", "transparent", "bind_address_no_port", "uc_ttl", "tos",
			"min_ttl", "pmtudisc", "local_port_range"),
		some(f.Sock, "inet_connection_sock", "icsk_ca_ops", "icsk_syn_retries", "icsk_user_timeout", "icsk_rto_max"),
		some(f.Sock, "tcp_sock", "nonagle", "keepalive_time", "keepalive_intvl", "keepalive_probes", "linger2", "thin_lto", "notsent_lowat",
			"save_syn", "recvmsg_inq", "tcp_tx_delay"),
	} {
		f.options = append(f.options, group...)
	}
	f.options6 = some(six, "ipv6_pinfo", "hop_limit", "pmtudisc", "tclass", "rxopt", "srcprefs", "min_hopcount", "recverr", "dontfrag")
}

func (f *fields) addState() {
	common := func(name string) bpf.Field { return f.Sock.Field("sock_common", name) }
	tcp := func(name string) bpf.Field { return f.Sock.Field("tcp_sock", name) }
	f.local4, f.peer4, f.localPort, f.peerPort = common("skc_rcv_saddr"), common("skc_daddr"), common("skc_num"), common("skc_dport")
	f.local6, f.peer6 = f.Sock.Pair("sock_common", "skc_v6_rcv_saddr"), f.Sock.Pair("sock_common", "skc_v6_daddr")
	f.rcvNxt, f.copiedSeq, f.writeSeq, f.sndUna = tcp("rcv_nxt"), tcp("copied_seq"), tcp("write_seq"), tcp("snd_una")
	f.sndWl1, f.sndWnd, f.maxWindow, f.rcvWnd, f.rcvWup = tcp("snd_wl1"), tcp("snd_wnd"), tcp("max_window"), tcp("rcv_wnd"), tcp("rcv_wup")
	f.mssClamp, f.stamps, f.sack = tcp("rx_opt.mss_clamp"), tcp("rx_opt.tstamp_ok"), tcp("rx_opt.sack_ok")
	f.scales, f.sndScale, f.rcScale = tcp("rx_opt.wscale_ok"), tcp("rx_opt.snd_wscale"), tcp("rx_opt.rcv_wscale")
	f.tsOffset, f.segsOut = tcp("tsoffset"), tcp("segs_out")
	f.sndBuf, f.rcvBuf, f.bufLocks = f.Sock.Field("sock", "sk_sndbuf"), f.Sock.Field("sock", "sk_rcvbuf"), f.Sock.Field("sock", "sk_userlocks")
}

func allZero(r bpf.Record, fields []bpf.Field) bool {
	for _, f := range fields {
		if f.Of(r) != 0 {
			return false
		}
	}
	return true
}

// isPlain reports whether an open file has no other flag than O_NONBLOCK, and sends no signals.
func (f *fields) isPlain(r bpf.Record) bool {
	return f.flags.Of(r)&^unix.O_NONBLOCK == unix.O_RDWR && allZero(r, f.signals)
}

// isQuiet reports whether a descriptor has an established connection of a network namespace, with empty queues and
// nothing unusual.
func (f *fields) isQuiet(r bpf.Record, network uint64) bool {
	return f.IsConnection(r) && f.rcvNxt.Of(r) == f.copiedSeq.Of(r) && f.writeSeq.Of(r) == f.sndUna.Of(r) &&
		f.network.Of(r) == network && f.isPlain(r) && allZero(r, f.unusual)
}

// manyWatchers stands for three or more.
const manyWatchers = -1

// watchersOf counts the entries of epoll files that watch a file.
func (f *fields) watchersOf(r bpf.Record) int {
	for n, link := range f.watchers {
		if link.Of(r) == 0 {
			return n
		}
	}
	return manyWatchers
}

// appendOptions appends bytes that are equal for two sockets only if their options are.
func (f *fields) appendOptions(b []byte, r bpf.Record) []byte {
	for _, o := range f.options {
		b = binary.AppendUvarint(b, o.Of(r))
	}
	for _, o := range f.options6 {
		b = binary.AppendUvarint(b, o.Of(r))
	}
	return b
}

func (f *fields) marksOf(r bpf.Record) (m image.Marks) {
	if r.CloseOnExec() {
		m |= image.CloseOnExec
	}
	if f.flags.Of(r)&unix.O_NONBLOCK != 0 {
		m |= image.NonBlocking
	}
	return m
}

// Bits of TCPState.Agreed (include/uapi/linux/tcp.h), and of SO_BUF_LOCK.
const (
	agreedStamps = 1
	agreedSACK   = 2
	agreedScales = 4
	bufferLocks  = 3
)

// stateOf returns the state of a quiet connection.
func (f *fields) stateOf(r bpf.Record) image.TCPState {
	u32 := func(f bpf.Field) uint32 { return uint32(f.Of(r)) }
	s := image.TCPState{
		Family: uint16(f.Family.Of(r)), LocalPort: uint16(f.localPort.Of(r)), PeerPort: bits.ReverseBytes16(uint16(f.peerPort.Of(r))),
		MSSClamp: uint16(f.mssClamp.Of(r)), RcvNxt: u32(f.rcvNxt), WriteSeq: u32(f.writeSeq), TSOffset: u32(f.tsOffset), SegsOut: u32(f.segsOut),
		Window: image.Window{SndWl1: u32(f.sndWl1), SndWnd: u32(f.sndWnd), MaxWindow: u32(f.maxWindow), RcvWnd: u32(f.rcvWnd), RcvWup: u32(f.rcvWup)},
		SndBuf: u32(f.sndBuf), RcvBuf: u32(f.rcvBuf), BufLocks: uint8(f.bufLocks.Of(r) & bufferLocks),
		Agreed:    uint8(min(f.stamps.Of(r), 1)*agreedStamps | min(f.sack.Of(r), 1)*agreedSACK | min(f.scales.Of(r), 1)*agreedScales),
		SndWScale: uint8(f.sndScale.Of(r)), RcvWScale: uint8(f.rcScale.Of(r)),
	}
	if s.Family == unix.AF_INET {
		s.LocalAddr, s.PeerAddr = mapped(u32(f.local4)), mapped(u32(f.peer4))
		return s
	}
	for i := range 2 {
		binary.LittleEndian.PutUint64(s.LocalAddr[8*i:], f.local6[i].Of(r))
		binary.LittleEndian.PutUint64(s.PeerAddr[8*i:], f.peer6[i].Of(r))
	}
	return s
}

func mapped(v4 uint32) [16]byte {
	var b [4]byte
	binary.LittleEndian.PutUint32(b[:], v4)
	return netip.AddrFrom4(b).As16()
}
