package nft

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// nfgenmsg is the size of the header that precedes the attributes of a message.
const nfgenmsg = 4

// ask sends a request about a family, and calls f with each attribute of each answer.
func ask(c *netlink.Conn, kind netlink.HeaderType, flags netlink.HeaderFlags, family nftables.TableFamily, about []netlink.Attribute, f func(*netlink.AttributeDecoder)) error {
	data, err := netlink.MarshalAttributes(about)
	if err != nil {
		return err
	}
	answers, err := c.Execute(netlink.Message{
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | kind, Flags: netlink.Request | flags},
		Data:   append([]byte{byte(family), 0, 0, 0}, data...),
	})
	for _, m := range answers {
		d, err := netlink.NewAttributeDecoder(m.Data[min(nfgenmsg, len(m.Data)):])
		if err != nil {
			return err
		}
		for d.ByteOrder = binary.BigEndian; d.Next(); {
			f(d)
		}
	}
	return err
}

// Count returns the number of rules in each chain of a table in the calling thread's network. A table that is missing or
// dormant has none.
func Count(t *nftables.Table) (map[string]int, error) {
	c, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return nil, err
	}
	defer func() { time.AfterFunc(linger, func() { _ = c.Close() }) }()
	name, rules, dormant := []byte(t.Name+"\x00"), map[string]int{}, false
	err = ask(c, unix.NFT_MSG_GETTABLE, 0, t.Family, []netlink.Attribute{{Type: unix.NFTA_TABLE_NAME, Data: name}}, func(d *netlink.AttributeDecoder) {
		dormant = dormant || d.Type() == unix.NFTA_TABLE_FLAGS && d.Uint32()&unix.NFT_TABLE_F_DORMANT != 0
	})
	if dormant || errors.Is(err, unix.ENOENT) {
		return rules, nil
	} else if err != nil {
		return nil, err
	}
	return rules, ask(c, unix.NFT_MSG_GETRULE, netlink.Dump, t.Family, []netlink.Attribute{{Type: unix.NFTA_RULE_TABLE, Data: name}}, func(d *netlink.AttributeDecoder) {
		if d.Type() == unix.NFTA_RULE_CHAIN {
			rules[d.String()]++
		}
	})
}

// Generation returns the number that each transaction raises, in the network of a netfilter socket.
func Generation(c *netlink.Conn) (n uint32, err error) {
	err = ask(c, unix.NFT_MSG_GETGEN, 0, nftables.TableFamilyUnspecified, nil, func(d *netlink.AttributeDecoder) {
		if d.Type() == unix.NFTA_GEN_ID {
			n = d.Uint32()
		}
	})
	return n, err
}
