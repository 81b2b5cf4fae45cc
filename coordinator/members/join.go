package members

import (
	"context"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/consensus"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/protocol"
	"drover/internal/rpc"
	"drover/internal/wait"
	"drover/transfer/link"
)

// Join adds a machine to the cluster. A retry with the same name and key succeeds again, in case the reply was lost.
func (mb *Members) Join(ctx context.Context, req api.JoinRequest) (api.JoinReply, error) {
	key, err := pki.ParsePublicKey(req.Key)
	if err != nil {
		return api.JoinReply{}, errs.New(errs.Invalid, "%s cannot join: its key: %w", req.Name, err)
	}
	if err := node.ValidAddress(req.Address); err != nil {
		return api.JoinReply{}, errs.New(errs.Invalid, "%s cannot join: %w", req.Name, err)
	}
	hash := pki.HashSecret(req.Token)
	if t, err := pki.ParseToken(req.Token); err == nil {
		hash = t.Hash()
	}
	text := pki.Format(key)
	principal := pki.Principal{Role: req.Role, Name: req.Name}
	if req.Role == pki.RoleCoordinator || req.Reads < protocol.Current {
		mb.membership.Lock() // neither the cluster's key nor its level changes meanwhile
		defer mb.membership.Unlock()
	}
	if err := mb.mayJoin(req); err != nil {
		return api.JoinReply{}, err
	}
	switch req.Role {
	case pki.RoleWorker:
		err = mb.node.Record(ctx, record.HostJoin{Name: req.Name, Address: req.Address, Token: hash, Key: text})
	case pki.RoleCoordinator:
		err = mb.node.Record(ctx, record.MemberJoin{Name: req.Name, Address: req.Address, Token: hash, Key: text})
		if err == nil {
			err = mb.node.AddNonvoter(ctx, consensus.Peer{Name: req.Name, Address: req.Address})
		}
	default:
		err = errs.New(errs.Invalid, "%s cannot join as a %q", req.Name, req.Role).WithNext("join as a worker or a coordinator")
	}
	if err != nil {
		return api.JoinReply{}, err
	}
	ca, err := mb.Authority()
	if err != nil {
		return api.JoinReply{}, err
	}
	host, user, err := ca.Certify(key, principal, pki.MemberLife)
	if err != nil {
		return api.JoinReply{}, errs.New(errs.Failed, "certify %s: %w", req.Name, err)
	}
	reply := api.JoinReply{
		Authority: ca.Trust().String(), HostCert: pki.Format(host), UserCert: pki.Format(user), Coordinators: mb.Addresses(),
	}
	var next *pki.Authority
	mb.node.Read(func(s *record.State) {
		reply.Cluster = s.Cluster
		if trust, _ := Trusted(s); trust != nil {
			reply.Authority = trust.String()
			next = mb.keys.holder(s.Keys[len(s.Keys)-1].Key)
		}
	})
	if req.Role != pki.RoleCoordinator {
		return reply, nil
	}
	pem, err := ca.PEM()
	if err != nil {
		return api.JoinReply{}, err
	}
	reply.AuthorityKey = string(pem)
	if next != nil && next != ca {
		if pem, err = next.PEM(); err != nil {
			return api.JoinReply{}, err
		}
		reply.NextKey = string(pem)
	}
	return reply, nil
}

// Renew issues new certificates to the caller, which authenticated with its certificates or, if they have expired, with
// its key.
func (mb *Members) Renew(ctx context.Context, text string) (api.RenewReply, error) {
	p, _ := link.PeerFrom(ctx)
	h, err := mb.node.Host(p.Name)
	if err != nil || p.Role != pki.RoleWorker && p.Role != pki.RoleLapsed {
		return api.RenewReply{}, errs.New(errs.Forbidden, "%s is no host of this cluster", p).WithNext("join it again, with a new token")
	}
	key, err := pki.ParsePublicKey(text)
	if err != nil {
		return api.RenewReply{}, errs.New(errs.Invalid, "certify %s: its key: %w", p, err)
	}
	p = pki.Worker(h.Name)
	if pki.Format(key) != h.Key { // else a stolen key could still be renewed after its host has rejoined
		return api.RenewReply{}, errs.New(errs.Forbidden, "%s joined with another key", p).WithNext("join it again, with a new token")
	}
	ca, err := mb.Authority()
	if err != nil {
		return api.RenewReply{}, err
	}
	host, user, err := ca.Certify(key, p, pki.MemberLife)
	if err != nil {
		return api.RenewReply{}, errs.New(errs.Failed, "certify %s: %w", p, err)
	}
	mb.node.Log.Info("a host's certificates were renewed", "host", p.Name)
	return api.RenewReply{HostCert: pki.Format(host), UserCert: pki.Format(user)}, nil
}

// renewOwn renews this coordinator's certificates with its own copy of the authority.
func (mb *Members) renewOwn(_ context.Context, id *pki.Identity) (*pki.Identity, error) {
	ca, err := mb.Authority()
	if err != nil && mb.node.Leader().Name == "" { // its record may be a snapshot from before the key changed
		ca = mb.keys.holder(pki.Format(id.UserCert.SignatureKey))
	}
	if ca == nil {
		return nil, err
	}
	return ca.Renew(id)
}

// Addresses returns the coordinators' addresses, in the order of their names.
func (mb *Members) Addresses() (out []string) {
	servers := mb.node.Servers()
	slices.SortFunc(servers, func(a, b consensus.Server) int { return strings.Compare(a.Name, b.Name) })
	for _, s := range servers {
		out = append(out, s.Address)
	}
	return out
}

// admitMembers gives a vote to each coordinator that has joined, once it is up and has the log: one that has joined and
// was never started must not count towards the majority.
func (mb *Members) admitMembers(ctx context.Context) {
	for ; ctx.Err() == nil; wait.Sleep(ctx, time.Second) {
		for _, s := range mb.node.Servers() {
			if !s.Voter && mb.caughtUp(ctx, s.Peer) {
				mb.promote(ctx, s.Peer)
			}
		}
	}
}

// promote gives a coordinator a vote, unless it has been removed meanwhile.
func (mb *Members) promote(ctx context.Context, p consensus.Peer) {
	mb.membership.Lock()
	defer mb.membership.Unlock()
	if !slices.ContainsFunc(mb.node.Servers(), func(s consensus.Server) bool { return s.Peer == p }) {
		return
	}
	if err := mb.node.Promote(ctx, p); err != nil {
		mb.node.Log.Info("a coordinator could not be given a vote yet", "name", p.Name, "error", err)
	} else {
		mb.node.Log.Info("a coordinator has a vote now", "name", p.Name)
	}
}

// MaxBehind is how many entries a new coordinator may lack when it gets its vote.
const MaxBehind = 100

func (mb *Members) caughtUp(ctx context.Context, p consensus.Peer) bool {
	st, err := mb.AskPeer(ctx, p)
	return err == nil && st.Index > 0 && st.Index+MaxBehind >= mb.node.Applied()
}

// answers says whether a coordinator answers at all.
func (mb *Members) answers(ctx context.Context, p consensus.Peer) bool {
	_, err := mb.AskPeer(ctx, p)
	return err == nil
}

// AskPeer asks another coordinator for its own state.
func (mb *Members) AskPeer(ctx context.Context, p consensus.Peer) (st api.ClusterStatus, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	err = rpc.Call(ctx, mb.node.Peer(p.Name, p.Address), "GET", SelfPath, nil, &st)
	if err == nil && len(st.Coordinators) == 1 {
		mb.boots.Store(p.Name, st.Coordinators[0].Boot)
	}
	return st, err
}

// BootOf returns the boot id that a coordinator had when it last answered AskPeer, or "".
func (mb *Members) BootOf(coordinator string) string {
	if coordinator == mb.node.Name {
		return bootID()
	}
	stored, _ := mb.boots.Load(coordinator)
	boot, _ := stored.(string)
	return boot
}
