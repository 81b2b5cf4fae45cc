package criu

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/linux/nft"
	"drover/internal/linux/proc"
)

// If the engine's caller provides the tree's network namespace on both hosts, CRIU is started inside it. CRIU then
// neither dumps nor recreates the namespace, which saves two scans of the whole conntrack table per dump. drover also
// locks the namespace itself, in one transaction. CRIU would restart libnftables and load all tables for each of five
// rules.

// ownNetwork returns the path of the tree's network namespace if the options mark it as external and the whole tree is
// in it. Otherwise it returns "", and so it does for a tree with tun devices, which CRIU dumps only from outside.
func ownNetwork(t engine.Tree, o engine.Options) string {
	path := netnsOf(t.Pid)
	name, err := os.Readlink(path)
	if path == "" || err != nil || o.Tuns || !slices.ContainsFunc(o.External, func(e string) bool { return isOf(e, name) }) {
		return ""
	}
	if !proc.InNamespace(proc.Tree(t.Pid, t.Cgroup), "net", name) {
		return ""
	}
	return path
}

// isOf reports whether an external resource, such as "net[4026532000]:key", refers to the network namespace of that
// name, such as "net:[4026532000]".
func isOf(external, name string) bool {
	return strings.HasPrefix(external, strings.Replace(name, ":", "", 1)+":")
}

// inherited returns the network namespace among the files that a restore inherits, or nil.
func inherited(files map[string]*os.File) *os.File {
	for _, f := range files {
		if kind, err := unix.IoctlRetInt(int(f.Fd()), unix.NS_GET_NSTYPE); err == nil && kind == unix.CLONE_NEWNET {
			return f
		}
	}
	return nil
}

// enter returns a function that moves the calling thread into a network namespace.
func enter(ns *os.File) func() error {
	return func() error {
		if err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("enter the service's network namespace: %w", err)
		}
		return nil
	}
}

// mark is the firewall mark of the packets with which CRIU restores half-closed connections (SOCCR_MARK in
// soccr/soccr.h).
const mark = 0xc114

// lockNetwork locks a network namespace as CRIU would (nftables_lock_network_internal in criu/net.c). It drops all
// incoming packets and all outgoing TCP, including on loopback, except CRIU's own packets. It replaces the lock of an
// earlier dump.
//
// Other outgoing traffic passes. A frozen tree sends nothing, and only the kernel sends for its connections. But after
// a refused dump, the tree resumes shortly before the unlock. A dropped datagram would then fail the send with EPERM,
// whereas TCP retransmits.
func lockNetwork(netns string) error {
	c, done, err := openTables(netns)
	if err != nil {
		return err
	}
	defer done()
	table := &nftables.Table{Family: nftables.TableFamilyINet, Name: ownLock}
	nft.ReplaceTable(c, table)
	drop := nftables.ChainPolicyDrop
	for name, hook := range map[string]*nftables.ChainHook{"input": nftables.ChainHookInput, "output": nftables.ChainHookOutput} {
		chain := c.AddChain(&nftables.Chain{
			Table: table, Name: name, Type: nftables.ChainTypeFilter, Hooknum: hook, Priority: nftables.ChainPriorityFilter, Policy: &drop,
		})
		c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: slices.Concat(nft.MarkIs(mark), nft.Accept)})
		if hook == nftables.ChainHookOutput {
			c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: slices.Concat(nft.Not(nft.IsTCP), nft.Accept)})
		}
	}
	if err := c.Flush(); err != nil {
		return fmt.Errorf("lock the service's network: %w", err)
	}
	return nil
}
