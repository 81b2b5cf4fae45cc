package members

import (
	"context"
	"time"

	"golang.org/x/crypto/ssh"

	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/wait"
)

// RepeatWithin is how long a machine that has joined may reuse its token, in case the reply was lost. After that, a
// leaked token is useless.
const RepeatWithin = 15 * time.Minute

// hangUpAfter is how long the connections of a removed member or user stay open. Only a coordinator can make new calls
// in that time.
const hangUpAfter = time.Second

// holderOf returns the operator or host that owns a plain key, one that comes without a certificate.
func (mb *Members) holderOf(key ssh.PublicKey) (p pki.Principal, ok bool) {
	mb.awaitRecord()
	text := pki.Format(key)
	mb.node.ReadLatest(func(s *record.State) {
		for _, op := range s.Operators {
			if op.Key == text {
				p, ok = pki.Principal{Role: pki.RoleOperator, Name: op.Name, Level: op.Role}, true
				return
			}
		}
		for _, h := range s.Hosts {
			if h.Key == text {
				p, ok = pki.Principal{Role: pki.RoleLapsed, Name: h.Name}, true
			}
		}
	})
	return p, ok
}

// joinerOf returns the principal of a token's holder. Its level is the role that the holder may join with.
func (mb *Members) joinerOf(secret string) (p pki.Principal, ok bool) {
	mb.awaitRecord()
	hash := pki.HashSecret(secret)
	if !mb.leads.Load() {
		mb.await(tokenWithin, func(s *record.State) bool { return s.Tokens[hash].Hash != "" })
	}
	mb.node.ReadLatest(func(s *record.State) {
		if t, known := s.Tokens[hash]; known && time.Now().Before(t.Expires) && (t.UsedBy == "" || mayRepeat(s, t)) {
			p, ok = pki.Principal{Role: pki.RoleJoin, Name: hash[:12], Level: t.Role}, true
		}
	})
	return p, ok
}

// unsureOfPeers says why this coordinator may not know a peer that the cluster knows, or "" if its record is current.
func (mb *Members) unsureOfPeers() string {
	if mb.node.Leader().Name != "" {
		return ""
	}
	return "it has no leader, and its record may be out of date"
}

// mayRepeat reports whether a used token may be used again: the machine that used it is a member and joined recently.
func mayRepeat(s *record.State, t record.Token) bool {
	key, joined := s.Members[t.UsedBy].Key, s.Members[t.UsedBy].Joined
	if t.Role == pki.RoleWorker {
		key, joined = s.Hosts[t.UsedBy].Key, s.Hosts[t.UsedBy].Joined
	}
	return time.Since(joined) < RepeatWithin && (key == "" || key == t.UsedKey)
}

// removed reports whether the record no longer has an authenticated peer's name, key or role. A member that joined a
// cluster of the first release may have no key in the record.
func (mb *Members) removed(p pki.Principal, key ssh.PublicKey) (gone bool) {
	text := pki.Format(key)
	check := func(s *record.State) {
		// This coordinator has no record yet, or is catching up and its record may predate the leader's join.
		if gone = false; s.Cluster == "" || p.Role == pki.RoleCoordinator && mb.node.Novice() {
			return
		}
		switch p.Role {
		case pki.RoleOperator:
			gone = s.Operators[p.Name].Key != text || s.Operators[p.Name].Role != p.Level
		case pki.RoleWorker, pki.RoleLapsed:
			h, in := s.Hosts[p.Name]
			gone = !in || h.Key != "" && h.Key != text
		case pki.RoleCoordinator:
			m, in := s.Members[p.Name]
			gone = !in || m.Key != "" && m.Key != text
		}
	}
	// A coordinator that is missing from the local log may have joined since, and may be the leader that is about to
	// deliver the rest of the log.
	if mb.node.ReadLatest(check); gone && p.Role == pki.RoleCoordinator {
		if leader := mb.reported.Load(); leader != nil && leader.name == p.Name && mb.node.Applied() < leader.index {
			return false
		}
		mb.node.Read(check)
	}
	return gone
}

// reportedLeader is the leader according to a member that has applied the log up to index.
type reportedLeader struct {
	name  string
	index uint64
}

// askForLeader asks the other members who leads whenever this coordinator knows no leader, until ctx is done. A leader
// that has joined in its absence is not in its record, and must be admitted to deliver the entry of that joining.
func (mb *Members) askForLeader(ctx context.Context) {
	for wait.Sleep(ctx, greetEvery) {
		for _, s := range mb.node.Servers() {
			if s.Name == mb.node.Name || mb.node.Leader().Name != "" {
				continue
			}
			if st, err := mb.AskPeer(ctx, s.Peer); err == nil && st.Leader != "" && st.Index > mb.node.Applied() {
				mb.reported.Store(&reportedLeader{st.Leader, st.Index})
			}
		}
	}
}

// StillMay refuses a call forwarded by another coordinator if the operator's role has changed since.
func (mb *Members) StillMay(p pki.Principal) (err error) {
	if p.Role != pki.RoleOperator {
		return nil
	}
	mb.node.Read(func(s *record.State) {
		if op := s.Operators[p.Name]; op.Role != p.Level {
			err = errs.New(errs.Forbidden, "%s has another role by now", p.Name)
		}
	})
	return err
}

// hangUp closes the connections of removed members and users, until ctx is done. It waits briefly for replies in
// flight: users who change their own key get the confirmation, and a coordinator can forward the reply to its own
// removal.
func (mb *Members) hangUp(ctx context.Context) {
	for {
		changed := mb.node.Changed()
		mb.Links.Sweep()
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
		if !wait.Sleep(ctx, hangUpAfter) {
			return
		}
	}
}

const (
	// recordWithin is how long a connecting peer waits while this coordinator has no record yet. A new coordinator gets
	// the record from the others, or founds the cluster, within an election or two.
	recordWithin = 3 * time.Second
	// tokenWithin is how long the holder of a token that is not known here is kept waiting: another coordinator may
	// have made it a moment ago.
	tokenWithin = time.Second
)

// await waits until known returns true for the local record, or within has passed.
func (mb *Members) await(within time.Duration, known func(*record.State) bool) {
	late := time.NewTimer(within)
	defer late.Stop()
	for {
		changed := mb.node.Changed()
		ok := false
		mb.node.ReadLatest(func(s *record.State) { ok = known(s) })
		if ok {
			return
		}
		select {
		case <-changed:
		case <-late.C:
			return
		}
	}
}

// awaitRecord waits for a limited time until this coordinator has a record. Without one it would refuse every peer.
func (mb *Members) awaitRecord() {
	mb.await(recordWithin, func(s *record.State) bool { return s.Cluster != "" })
}
