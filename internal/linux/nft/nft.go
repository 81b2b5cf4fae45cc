// Package nft adds what drover needs to github.com/google/nftables: the matches and statements from which rules are
// built (start with Part), tables that end with their process (Own, Twin), and connections that are cheap enough to use
// while a workload is frozen (Open). Only what the library cannot do is sent by hand: setting a table's flags, reading the
// ruleset's generation, and counting rules without decoding them.
//
// After a transaction that deletes something, closing any netfilter socket of that network namespace waits about 10 ms
// for an RCU grace period and blocks other transactions (nft_rcv_nl_event in nf_tables_api.c). The transaction takes
// effect long before that, so this package closes connections later, in the background.
package nft

import (
	"errors"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/linux/rawnl"
)

// linger is how long closing a netfilter socket is delayed. It is longer than the usual RCU grace period.
const linger = 50 * time.Millisecond

// Open connects in the calling thread's network namespace, unless an option names another. Call done after the last use.
func Open(options ...nftables.ConnOption) (c *nftables.Conn, done func(), err error) {
	if c, err = nftables.New(append(options, nftables.AsLasting())...); err != nil {
		return nil, nil, err
	}
	return c, func() { time.AfterFunc(linger, func() { _ = c.CloseLasting() }) }, nil
}

// CloseLater closes a netfilter socket in the background, when closing it is unlikely to block other transactions.
func CloseLater(c *rawnl.Conn) { time.AfterFunc(linger, c.Close) }

// LargeBuffers is a socket option for a transaction with hundreds of rules, each of which the kernel acknowledges.
func LargeBuffers(c *netlink.Conn) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	return raw.Control(func(fd uintptr) {
		for _, option := range []int{unix.SO_SNDBUFFORCE, unix.SO_RCVBUFFORCE} {
			_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, option, 4<<20) // the default is enough for a small transaction
		}
	})
}

// Unsupported reports whether a transaction has failed because the kernel lacks one of its expressions, for example
// because nft_reject_inet or nft_queue cannot be loaded.
func Unsupported(err error) bool {
	return errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EOPNOTSUPP)
}

// ReplaceTable adds to a transaction the creation of an empty table, in place of any that has its name.
func ReplaceTable(c *nftables.Conn, t *nftables.Table) {
	c.AddTable(t) // so that the deletion cannot fail
	c.DelTable(t)
	c.AddTable(t)
}
