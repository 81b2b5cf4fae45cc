// Package nft opens nftables connections for code that runs during the blackout.
//
// After a transaction that deletes something, closing any netfilter socket of that network namespace waits about 10 ms
// for an RCU grace period and blocks other transactions (nft_rcv_nl_event in nf_tables_api.c). The transaction takes
// effect long before that, so this package closes connections later, in the background.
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
