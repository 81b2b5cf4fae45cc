package keeper

// The code in resolver*.go forwards the DNS queries of a tree with its own network to the current host's name servers. Programs
// read /etc/resolv.conf only once, so their queries to loopback must keep working on a host with other servers.
//
// The sockets come from network.ListenForNames, and the tree's keeper runs the dnsForwarder.
