// Package network creates, fences, announces and removes a workload's address on this host.
//
// A started workload with an address has its own network namespace with lo and eth0. eth0 is a bridge-mode macvlan on a
// host link. An adopted workload uses the host's network, and the host holds its address. During a move two hosts have
// the address, and at most one is unfenced.
//
// A namespace is named by the file it is bound to; "" is the host's, which means the calling thread's. The package
// never moves a process or decides when to fence; worker/service does.
//
// A macvlan cannot reach its parent link, so a second link connects the namespace to its host (home.go). A name server
// on the host's loopback is reached through a forwarder that listens in the namespace (names.go).
//
// Start with Create, then read fence.go.
//
// The link to the host is a veth pair, because a second macvlan on the host would answer ARP for the host with another
// MAC address. The host uses its normal source address on the pair, so its connections survive a move.
//
// # Fences
//
// CRIU binds restored sockets to the workload's address, so both hosts have that address during the cut-over, and
// neither may answer. CRIU's own lock is insufficient: it covers only established connections, ignores ARP and ends
// with CRIU.
//
// A fence is two nftables tables that drop all IP, ARP and neighbour discovery traffic of one address. It outlives the
// process that created it. It needs the nftables arp family, and also works for an adopted tree's address on a host
// interface. The target is fenced before its link comes up, and the source as soon as the tree stops. Each host gives
// the macvlan a different MAC, so switches are not confused.
//
// In a workload's own namespace, the fence also drops the traffic of every other address, except on loopback. All
// addresses of eth0 are announced when it is lifted. Reports of IPv6 multicast groups pass.
//
// Firewalls flush the tables of the host's network. A fence there, like a cold move's barrier, therefore has a twin:
// the same rules in tables that the worker's netlink socket owns, which no other process can change (fence_check.go).
// The twin goes with the worker, and the ordinary tables stay. A source raises its twin beside the dump, which does not
// wait for it.
//
// A worker remembers what it last asked of each address, and repairs it (package address). It reads the host's network
// only after the kernel has reported a change, and once a minute. A new worker takes the states from its records, and
// keeps every fence that it finds. The benchmarks Repairs in testenv/e2e/networks and RemovedDropIn in
// testenv/e2e/programs measure how soon a repair comes.
//
// To lift a fence, drover inserts an accept rule, sends a gratuitous ARP or unsolicited neighbour advertisement, and
// deletes the tables afterwards. Deleting first would wait for a kernel grace period. It also repeats the link's open
// requests for neighbours: the fence may have dropped them, and the kernel asks again only after a second.
//
// Two kinds of traffic get special treatment:
//
//   - Packets with CRIU's mark, 0xc114, pass. CRIU needs them to restore half-closed connections.
//   - Outgoing UDP goes to a netfilter queue that nobody reads. A tree runs briefly behind its fence, and a plain drop
//     would fail its send with EPERM. Other connectionless protocols, and kernels without nft_queue or xt_NFQUEUE, get
//     the plain drop.
//
// # ICMP replies
//
// A TCP sender doubles its timeout after each unanswered retransmission. The fence therefore answers the segments that
// no queue takes with ICMP host unreachable, or no route for IPv6. This does not end the connection (RFC 1122,
// 4.2.3.9), and Linux keeps its timeout constant (RFC 6069).
//
//   - SYN and RST segments get no reply, because that would fail a connect.
//   - The rule runs in prerouting, before CRIU's lock. Replies reach only neighbours that the source already knows.
//   - The limit is 1,000 replies per second, in bursts of 200. The kernel's per-peer limit is lifted in a workload's
//     own namespace, but stays in force for adopted trees.
//   - Without nft_reject_inet or nft_limit, the fence only drops.
//
// Sending the errors after the release instead can be slightly faster. drover does not do this, because it needs each
// connection's exact sequence number and fails when an acknowledgement was lost.
package network
