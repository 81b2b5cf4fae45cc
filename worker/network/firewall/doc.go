// Package firewall works out which clients a host's firewall lets reach a service, compares that between two hosts, and
// closes ports to the clients that the former host kept out. Start with Host.Survey and Host.Compare.
//
// # Reading the rules
//
// The rules are read from the kernel, so it does not matter whether nft, iptables, ufw or firewalld has written them.
// Those of nftables (expressions.go), the extensions of iptables (xtables.go) and the tables of iptables-legacy
// (legacy.go) all become lists of operations on a packet.
//
// Everything about that packet is fixed except the client's address. So one walk through the chains (walk.go) judges all
// clients at once: each match splits a set of address ranges. A client arrives by the link that the host's routes choose
// for it. A port is open if the client's first packet, the answer and the client's next packet all pass.
//
// # What is not known
//
// A match on anything else, such as the source port or the time of day, may or may not hold, and the walk follows both
// ways. A client that gets through on one way and not on another is doubtful. Two hosts treat doubtful clients alike if
// the same such rules, in the same order, lead to the same outcomes.
//
// The client is taken to be well-behaved: it is within all limits on rates and connections, and not banned for a time.
//
// # What does not count
//
// drover's own tables and the bans of fail2ban and its like are left out. So are the rules of container managers, which a
// target gets only with the container: they are taken to translate and admit its published ports as they do on the
// source.
//
// # Carrying
//
// A table can close what others leave open, but cannot open what another closes. So a stricter source gives a Closure,
// which Guard enforces, and a stricter target is an obstacle. Host.Try sends real packets through the target's rules, to
// find what this model lacks, such as filters of tc.
//
// # What follows a workload
//
// The files access*.go keep who can reach a workload the same on each of its hosts. They decide what follows from a
// comparison, and remember it.
//
// The source describes who reaches each port (access_source.go). The description goes to the target in the inventory of a
// move, and in every checkpoint and restore point. There the doctor refuses what cannot be kept (access_findings.go).
// Before the workload can get a packet, Book.Arrive closes the ports that the target leaves more open. Those closures are
// stored beside the workload's record, and count as part of the host's firewall when it moves on. Start with Book.
package firewall
