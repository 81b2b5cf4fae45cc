// Package address gives a workload its address on this host, fences it and takes it away. Address is the contract, Of
// chooses the implementation, and testenv/addresstest holds each to the contract. A Ledger remembers what each address
// should be like, and a Checker repairs it.
//
// # A host's own address
//
// The files spare*.go let a host's own address move. The host takes a spare address as its own, and merely holds the old
// one, like any other that moves with a service. Start with SpareExchange.
//
// A change is noted on disk before it begins, and has these stages:
//
//	begun     the files and the link are being changed
//	offered   the host has the spare, and keeps the old address for a workload that is about to get it
//	given     a workload has got it; only that workload's release or removal on this host brings it back
//	returned  the host has its address again, and gives the spare up once no connection uses it
//
// The worker undoes a change by itself that a crash has left begun, and an offer that no workload takes in time or before
// a boot. So a spare at which the coordinators cannot reach the host does not lock them out.
//
// After each change the worker ends, and systemd starts it again. That is how its listener, its connections and the
// tunnel of cluster networks get the new address. The coordinators learn it from the heartbeats.
//
// /etc/hosts is not changed. Like DNS, it then leads the host's name to the services, which may listen at that name.
//
// # The host's network configuration
//
// The files netconfig*.go replace an address in the files from which ifupdown, systemd-networkd and NetworkManager
// configure a host. Start with Check and Replace.
//
// Only the address itself is rewritten, so comments and layout stay, and the opposite replacement restores a file. The
// files of all three managers are changed, because a boot may pick a profile that is idle now. A line is changed only if
// its key is known, and any other mention of the address is refused: it may be a rule that has to change, or one that
// must not.
package address
