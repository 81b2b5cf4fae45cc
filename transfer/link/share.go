package link

import (
	"fmt"
	"sync/atomic"

	"drover/internal/pki"
)

// share is what one peer has of a server, so that it cannot take what the others need.
type share struct {
	conns    int // under the server's lock
	channels atomic.Int64
}

// shareOf is how many shares a server's connections have.
const shareOf = 16

// sharing returns the principal whose connections count together; ok is false for coordinators and sources, whose number is bounded by those who may
// be one.
func sharing(p pki.Principal) (_ pki.Principal, ok bool) {
	p.Level = ""
	return p, p.Role != pki.RoleCoordinator && p.Role != pki.RoleTransfer
}

// raftReserve is how many channels beyond its share a peer may have for Raft: calls that a coordinator passes on must
// not keep it from an election.
const raftReserve = 16

// channelLimit returns how many channels a peer may have once it has opened one of that type.
func (s *Server) channelLimit(kind string) int64 {
	if kind == ChannelRaft {
		return int64(s.options.MaxChannels) + raftReserve
	}
	return int64(s.options.MaxChannels)
}

// addSession counts a session, or says why there is no room for it.
func (s *Server) addSession(ses *session) (crowded string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	role, most := ses.who.peer.Role, s.options.MaxConns
	if role == pki.RoleWorker && s.options.MaxWorkers > 0 {
		most = s.options.MaxWorkers
	}
	if s.byRole[role] >= most {
		return fmt.Sprintf("there are %d connections already of the role %s", most, role)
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

// removeSession forgets a session that has ended.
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
