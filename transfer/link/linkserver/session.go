package linkserver

import (
	"log/slog"
	"time"

	"golang.org/x/crypto/ssh"

	"drover/internal/crypto/pki"
	"drover/transfer/link/internal/channel"
)

// session is one authenticated connection of a server.
type session struct {
	server *Server
	who    admission
	conn   ssh.Conn
	under  *channel.Watched
	share  *share
	// crowded names the limit that this connection exceeds, or is "".
	crowded string
}

// run hands the peer's channels to their listeners until the connection ends.
func (s *session) run(channels <-chan ssh.NewChannel, requests <-chan *ssh.Request) {
	log := s.server.log.With(slog.String("peer", s.who.peer.String()))
	done := make(chan struct{})
	defer close(done)
	go ssh.DiscardRequests(requests)
	go channel.KeepAlive(s.conn, s.under, s.server.options.KeepAlive, done, func(silent time.Duration) {
		log.Warn("closing the connection of an unresponsive peer", slog.Duration("silent", silent))
	})
	for request := range channels {
		// The key may only have another role, which a new connection gets. A coordinator may still have to forward a reply.
		if s.who.peer.Role != pki.RoleCoordinator && s.server.removed(s.who) {
			s.under.Close()
			continue
		}
		reason, why := s.dispatch(request)
		if why == "" {
			continue
		}
		log.Warn("a channel was refused", slog.String("type", request.ChannelType()), slog.String("reason", why))
		if request.Reject(reason, why) != nil {
			return
		}
	}
}

// dispatch passes a channel to the listener of its type, or returns the reason for refusing it.
func (s *session) dispatch(request ssh.NewChannel) (ssh.RejectionReason, string) {
	if s.crowded != "" {
		return ssh.ResourceShortage, s.crowded
	}
	l := s.server.listenerOf(request.ChannelType())
	switch {
	case l == nil:
		return ssh.UnknownChannelType, "nothing here serves " + channel.QuoteShort(request.ChannelType())
	case s.server.removed(s.who) || !l.allow(s.who.peer):
		return ssh.Prohibited, s.who.peer.String() + " may not open " + l.kind
	case len(request.ExtraData()) > 0:
		return ssh.ConnectionFailed, "no channel type here takes extra data"
	case s.share.channels.Add(1) > s.server.channelLimit(l.kind):
		s.share.channels.Add(-1)
		return ssh.ResourceShortage, s.who.peer.String() + " has too many channels open"
	case !l.reserve():
		s.share.channels.Add(-1)
		return ssh.ResourceShortage, "too many channels wait for " + l.kind
	}
	ch, requests, err := request.Accept()
	if err != nil {
		s.share.channels.Add(-1)
		l.unreserve()
		return ssh.ConnectionFailed, err.Error()
	}
	party := channel.Party{Peer: s.who.peer, Transfer: s.who.transfer, Removed: func() bool { return s.server.removed(s.who) }}
	l.deliver(channel.New(ch, requests, s.under, party, func() { s.share.channels.Add(-1) }))
	return 0, ""
}
