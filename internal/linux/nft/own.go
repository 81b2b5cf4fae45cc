package nft

import (
	"encoding/binary"
	"io"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// Own makes tables in the calling thread's network that only the returned connection can change. They last until the
// closer is closed or this process dies.
func Own(tables ...*nftables.Table) (*nftables.Conn, io.Closer, error) {
	var owner *netlink.Conn
	c, err := nftables.New(nftables.AsLasting(), nftables.WithSockOptions(func(c *netlink.Conn) error {
		owner = c
		return nil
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
	return c, owner, nil
}

// addOwnedTable makes a table that goes when its netlink socket is closed (NFT_TABLE_F_OWNER, since Linux 5.12). The
// library cannot give a table flags.
func addOwnedTable(c *netlink.Conn, t *nftables.Table) error {
	const owned = 2
	attributes, err := netlink.MarshalAttributes([]netlink.Attribute{
		{Type: unix.NFTA_TABLE_NAME, Data: []byte(t.Name + "\x00")},
		{Type: unix.NFTA_TABLE_FLAGS, Data: binary.BigEndian.AppendUint32(nil, owned)},
	})
	if err != nil {
		return err
	}
	message := func(kind netlink.HeaderType, flags netlink.HeaderFlags, data []byte) netlink.Message {
		return netlink.Message{Header: netlink.Header{Type: kind, Flags: netlink.Request | flags}, Data: data}
	}
	batch := []byte{0, 0, 0, unix.NFNL_SUBSYS_NFTABLES} // struct nfgenmsg
	_, err = c.SendMessages([]netlink.Message{
		message(unix.NFNL_MSG_BATCH_BEGIN, 0, batch),
		message(unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_NEWTABLE, netlink.Create|netlink.Acknowledge,
			append([]byte{byte(t.Family), 0, 0, 0}, attributes...)),
		message(unix.NFNL_MSG_BATCH_END, 0, batch),
	})
	if err == nil {
		_, err = c.Receive()
	}
	return err
}
