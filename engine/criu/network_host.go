package criu

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/linux/bpf"
	"drover/internal/linux/nft"
	"drover/internal/linux/proc"
	"drover/internal/linux/socktab"
)

// In its host's network, CRIU locks each connection of a tree by itself, with two calls of libnftables. That is slow, misses
// the hidden connections, and aborts CRIU once it has 1,024 files open, because the library uses select(2). So drover locks
// the connections of larger trees. Its table has the name of CRIU's, and the images say that CRIU has made it.

// manyDescriptors is the size of such a tree. CRIU keeps a copy of each connection, and up to 759 other descriptors.
const manyDescriptors = 200

// locksConnections reports whether drover is to lock the connections of a tree in its host's network.
func (d *dump) locksConnections(o engine.Options) bool {
	if !o.TCPEstablished || d.open || d.quiet || netnsOf(d.tree.Pid) != "" {
		return false
	}
	pids, descriptors := proc.Below(d.tree.Pid), 0
	for _, pid := range pids {
		descriptors += proc.AboutDescriptors(pid)
	}
	return (d.files != nil || descriptors >= manyDescriptors) && proc.InNamespace(pids, "net", proc.Namespace(proc.ThisThread, "net"))
}

// lockConnections drops the segments of a frozen tree's TCP connections, except CRIU's own.
func lockConnections(root int, name string) error {
	if name == "" {
		return errors.New("lock the service's connections: CRIU's log does not name this dump")
	}
	var all []socktab.TCP
	listed := inBackground(func() (err error) {
		all, err = socktab.ListTCP(socktab.Connected &^ (1 << unix.BPF_TCP_TIME_WAIT))
		return err
	})
	own := bpf.SocketInodes(proc.Below(root))
	err := listed()
	if all = slices.DeleteFunc(all, func(s socktab.TCP) bool { return !own[uint64(s.Inode)] || s.Remote.Port() == 0 }); err == nil {
		err = addConnectionLock(name, all)
	}
	if err != nil {
		return fmt.Errorf("lock the service's connections: %w", err)
	}
	return nil
}

func addConnectionLock(name string, all []socktab.TCP) error {
	c, done, err := openTables("")
	if err != nil {
		return err
	}
	defer done()
	sets, err := addLockTable(c, name)
	if err := errors.Join(err, c.Flush()); err != nil {
		return err
	}
	elements := map[bool][]nftables.SetElement{}
	for _, s := range all {
		is4 := s.Local.Addr().Is4()
		elements[is4] = append(elements[is4], nftables.SetElement{Key: appendEnd(appendEnd(make([]byte, 0, 40), s.Local), s.Remote)})
	}
	const perMessage = 1000 // an attribute has 64 KiB
	for is4, set := range sets {
		for some := range slices.Chunk(elements[is4], perMessage) {
			if err := errors.Join(c.SetAddElements(set, some), c.Flush()); err != nil {
				return err
			}
		}
	}
	return nil
}

// appendEnd appends an address and a port to the key of a set, whose parts are multiples of four bytes.
func appendEnd(key []byte, end netip.AddrPort) []byte {
	return append(binary.BigEndian.AppendUint16(append(key, end.Addr().AsSlice()...), end.Port()), 0, 0)
}

// addLockTable adds a table that drops the segments of the connections in its sets. It returns those, by whether they are
// for IPv4. A key has the local end first.
func addLockTable(c *nftables.Conn, name string) (map[bool]*nftables.Set, error) {
	table := c.AddTable(&nftables.Table{Family: nftables.TableFamilyINet, Name: name})
	sets := map[bool]*nftables.Set{}
	for is4, address := range map[bool]nftables.SetDatatype{true: nftables.TypeIPAddr, false: nftables.TypeIP6Addr} {
		sets[is4] = &nftables.Set{
			Table: table, Name: map[bool]string{true: "conns4", false: "conns6"}[is4], Concatenation: true,
			KeyType: nftables.MustConcatSetType(address, nftables.TypeInetService, address, nftables.TypeInetService),
		}
		if err := c.AddSet(sets[is4], nil); err != nil {
			return nil, err
		}
	}
	for _, way := range []struct {
		name        string
		hook        *nftables.ChainHook
		local, peer nft.Side
	}{{"input", nftables.ChainHookInput, nft.Destination, nft.Source}, {"output", nftables.ChainHookOutput, nft.Source, nft.Destination}} {
		chain := c.AddChain(&nftables.Chain{Table: table, Name: way.name, Type: nftables.ChainTypeFilter, Hooknum: way.hook, Priority: nftables.ChainPriorityFilter})
		c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: slices.Concat(nft.MarkIs(mark), nft.Accept)})
		for _, like := range []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()} {
			const first = unix.NFT_REG32_00
			words := uint32(like.BitLen() / 32)
			key := nft.Part{
				nft.LoadAddress(way.local, like, first), nft.LoadPort(way.local, first+words),
				nft.LoadAddress(way.peer, like, first+words+1), nft.LoadPort(way.peer, first+2*words+1),
				nft.SetLookup(sets[like.Is4()], first),
			}
			c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: slices.Concat(nft.FamilyOf(like), nft.IsTCP, key, nft.Drop)})
		}
	}
	return sets, nil
}
