package link

import (
	"context"
	"net"

	"drover/internal/crypto/pki"
	"drover/transfer/link/internal/channel"
)

// PeerOf returns the authenticated peer of a channel, on either end.
func PeerOf(c net.Conn) (pki.Principal, bool) {
	party, ok := channel.PartyOf(c)
	return party.Peer, ok
}

// TransferOf returns the scope of the client's transfer certificate, or false if it did not use one.
func TransferOf(c net.Conn) (pki.Transfer, bool) {
	if party, ok := channel.PartyOf(c); ok && party.Transfer != nil {
		return *party.Transfer, true
	}
	return pki.Transfer{}, false
}

type peerKey struct{}

// ConnContext stores the peer in the context for PeerFrom. Use it as http.Server.ConnContext.
func ConnContext(ctx context.Context, c net.Conn) context.Context {
	if peer, ok := PeerOf(c); ok {
		return context.WithValue(WithPeer(ctx, peer), connKey{}, c)
	}
	return ctx
}

type connKey struct{}

// StillAdmitted reports whether the request's peer is still accepted, according to linkserver.Options.Removed.
func StillAdmitted(ctx context.Context) bool {
	c, _ := ctx.Value(connKey{}).(net.Conn)
	party, _ := channel.PartyOf(c)
	return party.Removed == nil || !party.Removed()
}

// WithPeer returns a context that names peer as the caller.
func WithPeer(ctx context.Context, peer pki.Principal) context.Context {
	return context.WithValue(ctx, peerKey{}, peer)
}

// PeerFrom returns the caller stored in ctx.
func PeerFrom(ctx context.Context) (pki.Principal, bool) {
	peer, ok := ctx.Value(peerKey{}).(pki.Principal)
	return peer, ok
}
