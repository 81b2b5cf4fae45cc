package linkserver

import (
	"fmt"
	"sync/atomic"

	"drover/internal/crypto/pki"
	"drover/transfer/link"
)

// share counts one peer's connections and channels, so that it cannot starve the others.
type share struct {
	conns    int // under the server's lock
	channels atomic.Int64
}

// One peer may use 1/shareOf of Options.MaxConns.
const shareOf = 16

// sharing returns the principal under which p's connections are counted. ok is false for coordinators and sources,
// whose number the cluster already limits.
func sharing(p pki.Principal) (_ pki.Principal, ok bool) {
	p.Level = ""
	return p, p.Role != pki.RoleCoordinator && p.Role != pki.RoleTransfer
}

// raftReserve is the number of extra channels that a peer may open for Raft, so that forwarded calls cannot block an
// election.
const raftReserve = 16

// channelLimit returns the limit that applies when a peer opens a channel of that type.
func (s *Server) channelLimit(kind string) int64 {
	if kind == link.ChannelRaft {
		return int64(s.options.MaxChannels) + raftReserve
	}
	return int64(s.options.MaxChannels)
}

// addSession counts a session, or returns a description of the limit that it exceeds.
func (s *Server) addSession(ses *session) (crowded string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	role, most := ses.who.peer.Role, s.options.MaxConns
	if role == pki.RoleWorker && s.options.MaxWorkers > 0 {
		most = s.options.MaxWorkers
	}
	if s.byRole[role] >= most {
		return fmt.Sprintf("there are already %d connections with the role %s", most, role)
	}
	ses.share = &share{}
	if who, counted := sharing(ses.who.peer); counted {
		if s.shares[who] == nil {
			s.shares[who] = ses.share
		}
		ses.share = s.shares[who]
		if most := max(1, s.options.MaxConns/shareOf); ses.share.conns >= most {
			return fmt.Sprintf("%s has %d connections already", ses.who.peer, most)
		}
	}
	ses.share.conns++
	s.byRole[role]++
	s.sessions[ses] = struct{}{}
	return ""
}

// removeSession undoes addSession.
func (s *Server) removeSession(ses *session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.sessions, ses)
	ses.share.conns--
	s.byRole[ses.who.peer.Role]--
	if who, counted := sharing(ses.who.peer); counted && ses.share.conns == 0 {
		delete(s.shares, who)
	}
}
