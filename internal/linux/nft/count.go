package nft

import (
	"errors"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"drover/internal/linux/rawnl"
)

const subsystem = unix.NFNL_SUBSYS_NFTABLES << 8

// attribute returns the value of one attribute in the body of a netfilter message.
func attribute(body []byte, kind uint16) []byte {
	return rawnl.Find(body[min(rawnl.SizeofNfgenmsg, len(body)):], kind)
}

// Count returns the number of rules in each chain of a table in the calling thread's network namespace. A table that is
// missing or dormant has none.
func Count(t *nftables.Table) (map[string]int, error) {
	c, err := rawnl.Dial(unix.NETLINK_NETFILTER)
	if err != nil {
		return nil, err
	}
	defer CloseLater(c)
	family, name, counts := byte(t.Family), rawnl.CString(t.Name), map[string]int{}
	table, err := c.Get(subsystem|unix.NFT_MSG_GETTABLE, rawnl.NetfilterBody(family, rawnl.Bytes(unix.NFTA_TABLE_NAME, name)))
	if errors.Is(err, unix.ENOENT) || rawnl.Uint32BE(attribute(table, unix.NFTA_TABLE_FLAGS))&unix.NFT_TABLE_F_DORMANT != 0 {
		return counts, nil
	} else if err != nil {
		return nil, err
	}
	rules, err := c.DumpOnce(subsystem|unix.NFT_MSG_GETRULE, rawnl.NetfilterBody(family, rawnl.Bytes(unix.NFTA_RULE_TABLE, name)))
	if err != nil {
		return counts, err
	}
	for _, rule := range rules {
		counts[unix.ByteSliceToString(attribute(rule, unix.NFTA_RULE_CHAIN))]++
	}
	return counts, nil
}

// Generation returns the ruleset's generation, which each transaction raises, in the namespace of a netfilter socket.
func Generation(c *rawnl.Conn) (uint32, error) {
	answer, err := c.Get(subsystem|unix.NFT_MSG_GETGEN, rawnl.NetfilterBody(unix.AF_UNSPEC))
	return rawnl.Uint32BE(attribute(answer, unix.NFTA_GEN_ID)), err
}
