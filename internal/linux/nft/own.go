package nft

import (
	"io"
	"sync"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/linux/rawnl"
)

// Own makes tables in the calling thread's network namespace that only the returned connection can change. They last
// until the closer is closed or this process dies.
func Own(tables ...*nftables.Table) (*nftables.Conn, io.Closer, error) {
	var owner *netlink.Conn
	c, err := nftables.New(nftables.AsLasting(), nftables.WithSockOptions(func(c *netlink.Conn) error {
		owner = c
		return LargeBuffers(c)
	}))
	if err != nil {
		return nil, nil, err
	}
	for _, table := range tables {
		if err := addOwnedTable(owner, table); err != nil {
			owner.Close()
			return nil, nil, err
		}
	}
	owners.Store(owner, true)
	return c, ownership{owner}, nil
}

// owners has the open sockets of Own. The garbage collector would close one whose closer was dropped.
var owners sync.Map

type ownership struct{ socket *netlink.Conn }

func (o ownership) Close() error {
	owners.Delete(o.socket)
	return o.socket.Close()
}

// addOwnedTable makes a table that the kernel removes when its netlink socket is closed (NFT_TABLE_F_OWNER, since Linux
// 5.12). The library cannot give a table flags.
func addOwnedTable(c *netlink.Conn, t *nftables.Table) error {
	const owned = 2
	table := rawnl.NetfilterBody(byte(t.Family),
		rawnl.Bytes(unix.NFTA_TABLE_NAME, rawnl.CString(t.Name)), rawnl.Bytes(unix.NFTA_TABLE_FLAGS, rawnl.BE32(owned)))
	message := func(kind netlink.HeaderType, flags netlink.HeaderFlags, data []byte) netlink.Message {
		return netlink.Message{Header: netlink.Header{Type: kind, Flags: netlink.Request | flags}, Data: data}
	}
	batch := []byte{0, 0, 0, unix.NFNL_SUBSYS_NFTABLES} // struct nfgenmsg
	_, err := c.SendMessages([]netlink.Message{
		message(unix.NFNL_MSG_BATCH_BEGIN, 0, batch),
		message(subsystem|unix.NFT_MSG_NEWTABLE, netlink.Create|netlink.Acknowledge, table),
		message(unix.NFNL_MSG_BATCH_END, 0, batch),
	})
	if err == nil {
		_, err = c.Receive()
	}
	return err
}
