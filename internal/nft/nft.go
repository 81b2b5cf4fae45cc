// Package nft opens connections to nftables for callers that a frozen tree waits for.
//
// After a transaction that deletes something, closing any netfilter socket of that network namespace waits for a grace
// period of RCU, some 10 ms, and holds up other transactions meanwhile (nft_rcv_nl_event in nf_tables_api.c). The
// transaction is in force long before. So these connections are closed later, in the background.
package nft

import (
	"time"

	"github.com/google/nftables"
)

// linger is longer than the usual grace period.
const linger = 50 * time.Millisecond

// Open connects in the calling thread's network namespace, unless an option names another. Call done after the last use.
func Open(options ...nftables.ConnOption) (c *nftables.Conn, done func(), err error) {
	if c, err = nftables.New(append(options, nftables.AsLasting())...); err != nil {
		return nil, nil, err
	}
	return c, func() { time.AfterFunc(linger, func() { _ = c.CloseLasting() }) }, nil
}
