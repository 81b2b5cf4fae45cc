package address

// The code in spare*.go lets a host's own address move. The host takes a spare address as its own, and merely holds the old one,
// like any other that moves with a service. Start with SpareExchange.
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
// After each change the worker ends, and systemd starts it again. That is how its listener, its connections and the tunnel of
// cluster networks get the new address. The coordinators learn it from the heartbeats.
//
// /etc/hosts is not changed. Like DNS, it then leads the host's name to the services, which may listen at that name.
