// Package network creates, fences, announces and removes a workload's address on this host.
//
// A started workload with an address has its own network namespace with lo and eth0. eth0 is a bridge-mode macvlan on a
// host link, with a different MAC address on each host. An adopted workload uses the host's network, and the host holds
// its address. During a move two hosts have the address, and at most one is unfenced. A fence is two nftables tables
// that drop every packet and every ARP or neighbour discovery message about the address, and answer TCP segments with
// ICMP. It outlives the process that created it. In the host's network, where firewalls flush tables, it also has a twin
// that only this process can remove (fence_check.go).
//
// A namespace is named by the file it is bound to; "" is the host's, which means the calling thread's. The package
// never moves a process or decides when to fence; worker/internal/workloads does.
//
// A macvlan cannot reach its parent link, so a second link connects the namespace to its host (home.go). A name server
// on the host's loopback is reached through a forwarder that listens in the namespace (names.go).
//
// Start with Create, then read fence.go.
//
// The link to the host is a veth pair, because a second macvlan on the host would answer ARP for the host with another
// MAC address. The host uses its normal source address on the pair, so its connections survive a move.
package network
