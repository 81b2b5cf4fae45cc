package criu

import (
	"fmt"
	"os"
	"runtime"
	"slices"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/linux/bpf"
	"drover/internal/linux/proc"
	"drover/internal/linux/socktab"
)

// externalUnixSockets returns the unix connections of a frozen tree that the options let CRIU dump without their other end, in the
// format of --external. They are looked for so late because connections come and go.
func externalUnixSockets(t engine.Tree, o engine.Options) (external []string, err error) {
	if len(o.HostSockets) == 0 && !o.ResetConnections && !o.InSet {
		return nil, nil
	}
	all, err := unixSocketsOf(t.Pid)
	if err != nil {
		return nil, errs.New(errs.Failed, "dump pid %d: list unix sockets: %w", t.Pid, err)
	}
	if !o.InSet && !o.ResetConnections { // for a set it is too late to try again
		if err := noLookups(t, socktab.Lookups(all)); err != nil {
			return nil, err
		}
	}
	for inode, listener := range all { // a listener that still runs may accept its clients before CRIU looks at them
		for _, client := range listener.Waiting {
			if s, open := all[client]; open {
				s.Peer = inode
				all[client] = s
			}
		}
	}
	leave := func(inode uint64) { external = append(external, fmt.Sprintf("unix[%d]", inode)) }
	peerOutside := map[uint64]bool{}
	for inode, s := range all {
		switch peer := all[s.Peer]; {
		case s.Peer == 0 || s.Datagram:
		case slices.Contains(o.HostSockets, peer.Name): // CRIU ignores it if it is not the tree's
			leave(uint64(inode))
		case o.InSet, o.ResetConnections && s.Name+peer.Name != "":
			peerOutside[uint64(inode)] = true
		}
	}
	if len(peerOutside) == 0 {
		return external, nil
	}
	own := map[uint64]bool{}
	for d := range bpf.NotConnections(proc.Tree(t.Pid, t.Cgroup)...) { // the host may have more than a request can hold
		if inode, _ := proc.SocketInode(d.Object()); peerOutside[inode] {
			own[inode] = true
		}
	}
	for inode := range own {
		if !own[uint64(all[uint32(inode)].Peer)] {
			leave(inode)
		}
	}
	return external, nil
}

// noLookups returns an engine.ErrMoment if one of the clients is the tree's.
func noLookups(t engine.Tree, clients map[uint32]string) error {
	if len(clients) == 0 {
		return nil
	}
	for inode := range bpf.SocketInodes(proc.Tree(t.Pid, t.Cgroup)) {
		if server, asks := clients[uint32(inode)]; asks {
			return errs.New(errs.Failed, "dump pid %d: it is looking up a name at %s: %w", t.Pid, server, engine.ErrMoment).WithNext("try again")
		}
	}
	return nil
}

// unixSocketsOf lists the unix sockets in the network namespace of a process.
func unixSocketsOf(pid int) (all map[uint32]socktab.Unix, err error) {
	ns, err := os.Open(proc.Path(pid, "ns/net"))
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	err = inNetwork(ns, func() (err error) { all, err = socktab.ListUnix(); return err })
	return all, err
}

// inNetwork calls f in a network namespace.
func inNetwork(ns *os.File, f func() error) error {
	runtime.LockOSThread()
	ours, err := os.Open("/proc/thread-self/ns/net")
	if err == nil {
		defer ours.Close()
		err = enter(ns)()
	}
	if err == nil {
		err = f()
		if stuck := enter(ours)(); stuck != nil {
			return stuck // the thread ends with its goroutine
		}
	}
	runtime.UnlockOSThread()
	return err
}
