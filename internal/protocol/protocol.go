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

import "drover/internal/errs"

const (
	// Current is this release's protocol. A release raises it by one if it adds anything to a request or to the record.
	Current = 10
	// Previous is the protocol of the release before this one, and the oldest that a peer may speak.
	Previous = Current - 1
)

// TooOld returns the error for a peer that cannot take part. speaks is its protocol, which is 0 for the first release.
func TooOld(peer string, speaks int) *errs.Error {
	release := "an older release of drover"
	if number, ok := ReleaseSpeaking(max(speaks, 1)); ok {
		release = "drover " + number
	}
	return errs.New(errs.Unavailable, "%s runs %s, which is too old", peer, release).
		WithNext("install drover %s there; its services run on meanwhile", CurrentRelease)
}
