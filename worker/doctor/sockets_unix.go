package doctor

import (
	"cmp"
	"slices"
	"strconv"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/linux/socktab"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/driver/unit"
	"drover/worker/network"
	"drover/worker/network/sockets"
	"drover/worker/tree/cgroup"
)

// UnixConnections lists connected unix sockets of a tree whose other ends are outside the tree.
type UnixConnections struct {
	Peers      []check.Owner // socket pairs and datagram sockets; What is the other process
	Resettable []check.Owner // streams with an address, which a program could connect again; What is the process and address
}

// findPeers finds the other ends of the tree's connected unix sockets.
func (src *socketsSource) findPeers() error {
	all, err := src.unixSockets()
	lookups := socktab.Lookups(all)
	for own, s := range all {
		mine, ok := src.sockets[check.SocketName(own)]
		if ok && lookups[own] != "" {
			src.suspectLookup(mine.Owner, own, lookups[own])
			continue
		}
		other := check.SocketName(s.Peer)
		isLog := slices.ContainsFunc(src.LogSockets, func(o engine.Outlet) bool { return o.Inode == own })
		if _, inTree := src.sockets[other]; ok && !inTree && s.Peer != 0 && !isLog && !src.isToService(all[s.Peer]) {
			if !s.Datagram { // nobody could connect a socket pair again
				mine.What = cmp.Or(all[s.Peer].Name, s.Name)
			}
			src.peers[other], src.datagrams[other] = mine.Owner, s.Datagram
			src.servers[other] = all[s.Peer].Name != "" && s.Name == ""
		}
	}
	src.suspectUnix(all)
	switch {
	case err == nil, errs.KindOf(err) == errs.NotFound:
		return nil // sockets came or went while they were listed: those of the tree that matter stay
	}
	return errs.New(errs.Failed, "list unix sockets: %w", err)
}

// unixSockets lists the unix sockets of the tree's network namespace.
func (src *socketsSource) unixSockets() (all map[uint32]socktab.Unix, err error) {
	ns := ""
	if src.tree.Inv.OwnNetNS {
		ns = proc.Path(src.tree.Procs[0].Pid, "ns/net")
	}
	err = network.Within(ns, func() error {
		all, err = socktab.ListUnix()
		return err
	})
	return all, err
}

// isToService reports whether the peer of a unix socket is one of the host's well-known daemons, and if so records the
// use.
func (src *socketsSource) isToService(peer socktab.Unix) bool {
	service, is := sockets.AtPath(peer.Name)
	if is {
		unit.NoteUse(src.tree, service)
	}
	return is
}

// OtherEnd says who has the other end of one of the tree's unix sockets.
type OtherEnd struct {
	Cgroup string // the absolute path of that process's cgroup
	// Joins is true if the connection survives when both workloads move together; see pairs.go in package sockets.
	Joins bool
	// Serves is true if the tree is the connection's client.
	Serves bool
}

// noteOtherEnd records that process pid holds the named socket, which is the peer of o's socket.
func (src *socketsSource) noteOtherEnd(o check.Owner, name string, pid int) {
	mount, _ := cgroup.Mount()
	group, err := cgroup.Of(strconv.Itoa(pid))
	if err != nil {
		return // it has ended
	}
	beside := (!src.tree.Inv.OwnNetNS || src.tree.Spec.Traits().SetNetwork) && proc.Namespace(pid, "net") == proc.Namespace(src.tree.Procs[0].Pid, "net")
	src.OtherEnds[o] = OtherEnd{mount + group, src.tree.CanInject && beside && !src.datagrams[name], src.servers[name]}
}

// Refusals returns the refusals that the connections cause if the tree moves without other workloads.
func (c UnixConnections) Refusals(inv workerapi.Inventory) []workerapi.Finding {
	f := &check.Findings{Host: inv.Host}
	c.CheckPeers(f)
	c.CheckResettable(f, inv)
	return f.List
}

// CheckPeers refuses the connections that no program could make again.
func (c UnixConnections) CheckPeers(f *check.Findings) {
	if len(c.Peers) > 0 {
		f.Refuse("sockets", "close the connection (a log or a bus, mostly) before the move, or adopt the processes' common parent",
			"the other end of a unix socket of %s stays behind, with %s", check.Who(c.Peers[:1]), c.Peers[0].What)
	}
}

// CheckResettable refuses the connections that --reset-connections would close.
func (c UnixConnections) CheckResettable(f *check.Findings, inv workerapi.Inventory) {
	checkStaying(f, inv, "sockets", c.Resettable, "close them before the move, or adopt the processes' common parent")
}
