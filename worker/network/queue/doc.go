// Package queue keeps the packets for an address in a shared segment during a move's blackout, and passes them on.
//
// Start with Open for the source of a move, and with Follow for its target. In a cluster network the packets wait on
// the target (package routed), and the source only keeps Copies for a rollback.
//
// # Where the packets go
//
// In a shared segment, the source of a move has a third table, ahead of the fence. It sends TCP and UDP to a netfilter
// queue: connection requests while the connections in flight finish, and everything from just before the freeze. The
// worker copies each packet and has the kernel drop it. It keeps no retransmission of a segment that it has.
//
//   - When another MAC address announces the address, the worker sends the copies there as Ethernet frames, and
//     whatever else arrives.
//   - When its own fence opens, it makes them arrive on the address's link again. Connection requests go on waiting if
//     the freeze is retried.
//   - When 32 MiB are full, it takes no more packets, and keeps those that it has.
//
// A macvlan receives what it sends to its own MAC address. For an address that the host holds, the worker writes to a
// tap device, drover.q0, whose tc filter redirects to the link's ingress. Packets from a raw socket would arrive by the
// loopback, which firewalls trust.
//
// The kernel needs nfnetlink_queue, and either nft_queue or nft_compat with xt_NFQUEUE; for the tap device also tun,
// sch_ingress, cls_u32 and act_mirred. Without them the worker logs a warning, and the move goes on.
//
// # Why it is safe
//
//   - No packet goes on from the queue. A copy enters by a link, so it meets every fence and firewall like a new
//     packet. The queue could not hold the originals anyway: the kernel empties it whenever a chain of that namespace
//     is removed.
//   - It needs no verdict. Only a released tree's address is announced. A machine that forges the announcement gets the
//     packets, as it would get all later ones.
//   - It needs no operation or journal record. The table, the queue and the sockets go with the worker, and the rules
//     stop matching after 10 s if it hangs. The packets are then lost as if the fence had dropped them.
//   - Datagrams keep their order. The source's last message says whether any wait. The target then queues new ones,
//     until the source ends its own with a frame of EtherType 0x88b5, or for a second.
package queue
