package nft

import (
	"io"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/google/nftables"
)

// Twin is a second copy of rules that drop packets, in tables that this process owns. Neither `nft flush ruleset` nor a
// firewall's reload can remove it, but it disappears when the process exits. The first copy, in ordinary tables, covers
// the time while the process is down. A nil Twin does nothing.
type Twin struct {
	c      *nftables.Conn
	owner  io.Closer
	chains []*nftables.Chain
}

// NewTwin makes the tables in the calling thread's network namespace. fill adds their rules, and returns their base
// chains. It is given the tables under their final names, which no other Twin of this process has.
func NewTwin(tables []*nftables.Table, fill func(*nftables.Conn, []*nftables.Table) ([]*nftables.Chain, error)) (_ *Twin, err error) {
	t, suffix := &Twin{}, "-twin-"+strconv.FormatUint(twins.Add(1), 10)
	var own []*nftables.Table
	for _, table := range tables {
		own = append(own, &nftables.Table{Family: table.Family, Name: table.Name + suffix})
	}
	if t.c, t.owner, err = Own(own...); err != nil {
		return nil, err
	}
	if t.chains, err = fill(t.c, own); err == nil {
		err = t.c.Flush()
	}
	if err != nil {
		t.Close()
		return nil, err
	}
	return t, nil
}

// twins counts the twins, because the tables of one that was lifted may still exist when the next is made.
var twins atomic.Uint64

// Lift lets all packets pass at once, and removes the tables in the background.
func (t *Twin) Lift() {
	if t == nil {
		return
	}
	for _, chain := range t.chains {
		t.c.InsertRule(&nftables.Rule{Table: chain.Table, Chain: chain, Exprs: Accept})
	}
	if t.c.Flush() != nil {
		t.Close()
		return
	}
	time.AfterFunc(linger, t.Close)
}

// Close removes the tables. It waits for an RCU grace period.
func (t *Twin) Close() {
	if t != nil {
		t.owner.Close()
	}
}
