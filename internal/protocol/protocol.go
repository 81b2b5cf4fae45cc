// Package protocol has the one number by which the members of a cluster know what the others understand. A release
// speaks its own protocol and that of the release before it, and refuses older peers.
//
// The record holds the cluster's level: the lowest protocol of its coordinators and hosts. The leader raises it once all
// are upgraded. The level is also the format in which the record is stored.
//
// A receiver refuses a request with a field that it does not know, and ignores such a field in a reply. So a new feature
// checks the level once, where it is admitted, and leaves its fields empty until then. The next release deletes every
// use of Previous that it finds.
package protocol

const (
	// Current is this release's protocol. A release raises it by one if it adds anything to a request or to the record.
	Current = 10
	// Previous is the protocol of the release before this one, and the oldest that a peer may speak.
	Previous = Current - 1
)
