// Package fleet is what a leader has heard from the hosts, and its way to call them. It knows which are silent, and
// which trees and restore points each has. A new leader starts with nothing, and has heard all of it within a second.
// Start with Fleet and presence.go.
package fleet

import (
	"context"
	"time"

	"drover/coordinator/members"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/transfer/link"
	workerapi "drover/worker/api"
)

// Fleet is the hosts as one leader knows them.
type Fleet struct {
	*presence
	// Lead is done when the term ends. Work in the background ends with it.
	Lead context.Context

	node     *node.Node
	members  *members.Members
	reach    Reach
	disputes node.Claims // hosts that are being asked again; see SettleDisputes
	pings    pings
}

// Reach replaces the network between the leader and its hosts, in tests.
type Reach func(*link.Pool, record.Host) workerapi.Calls

// New returns the Fleet of a term that begins now. reach may be nil.
func New(lead context.Context, n *node.Node, mb *members.Members, reach Reach, now time.Time) *Fleet {
	return &Fleet{presence: newPresence(now), Lead: lead, node: n, members: mb, reach: reach}
}

// Learn records changes that follow from what a host has said, mostly in a heartbeat. A refusal means that the record has changed meanwhile; the next heartbeat
// repeats whatever is still true.
func (f *Fleet) Learn(ctx context.Context, host string, news []record.Change) {
	for _, change := range news {
		if _, err := f.node.Propose(ctx, pki.Worker(host).String(), change); err != nil {
			f.node.Log.Info("could not record a change from a heartbeat", "host", host, "error", err)
		}
	}
}
