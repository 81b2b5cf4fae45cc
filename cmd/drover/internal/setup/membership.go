package setup

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"

	"drover/coordinator/api"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/transfer/link"
)

// Membership says whether a cluster still accepts a machine that has joined it.
type Membership int

// The values of Membership.
const (
	IsMember     Membership = iota
	IsRemoved               // the cluster has revoked its key
	IsLeftBehind            // it is a member, but has missed a change of the cluster's key
)

// Membership asks the cluster about a machine that has Joined: the token's cluster, or without a token the coordinators
// at the configured addresses. It fails if none answers, or if the machine cannot join with the state that it has.
func (m Member) Membership(ctx context.Context, token string, configured []string) (Membership, error) {
	id, err := pki.LoadIdentity(m.Dir)
	if err != nil {
		return 0, err
	}
	if token != "" {
		t, err := pki.ParseToken(token)
		if err != nil {
			return 0, err
		}
		if !slices.Contains(id.Trust.Fingerprints(), t.Fingerprint) {
			return IsLeftBehind, m.mayFollow(ctx, id, t)
		}
		configured = t.Addresses
	}
	known, err := m.isKnown(ctx, link.AsDaemon(id), configured, func(c api.Coordinator) (err error) {
		if m.Role == pki.RoleCoordinator { // this needs no leader
			_, err = c.Cluster(ctx)
		} else {
			_, err = c.Hosts(ctx)
		}
		return err
	})
	switch {
	case err != nil || known:
		return IsMember, err
	case m.Role == pki.RoleCoordinator:
		return IsRemoved, errs.New(errs.Conflict, "coordinator %s was removed from the cluster, and cannot join with its old record", m.Name).
			WithNext("%s", m.startAfresh())
	}
	return IsRemoved, nil
}

// mayFollow fails unless the cluster of a token, whose authority the machine does not know, has the machine's key.
func (m Member) mayFollow(ctx context.Context, id *pki.Identity, t pki.Token) error {
	if m.Role == pki.RoleWorker {
		known, err := m.isKnown(ctx, link.AsLapsed(id).Trusting(t), t.Addresses, func(c api.Coordinator) error {
			_, err := c.Renew(ctx, pki.Format(id.Signer.PublicKey())) // the only call that a bare key may make
			return err
		})
		if err != nil || known {
			return err
		}
	}
	return errs.New(errs.Conflict, "%s holds an identity of another cluster than the token's, or of an earlier key of that cluster", m.Dir).
		WithNext("if this machine is to join the token's cluster: %s", m.startAfresh())
}

// isKnown makes a call to each coordinator in turn until one answers, and reports whether that takes the credentials.
func (m Member) isKnown(ctx context.Context, as link.Credentials, addresses []string, call func(api.Coordinator) error) (bool, error) {
	pool := link.NewPoolFor(as)
	defer pool.Close()
	var silence error
	for _, address := range addresses {
		switch err := call(api.NewClient(pool.HTTP(address, pki.RoleCoordinator))); {
		case err == nil:
			return true, nil
		case errs.KindOf(err) == errs.Forbidden:
			return false, nil
		case errs.KindOf(err) != errs.Unavailable || ctx.Err() != nil:
			return false, errs.Wrap(err, "ask whether %s is still a member", m.Name)
		default:
			silence = cmp.Or(silence, err)
		}
	}
	if silence == nil {
		return false, errs.New(errs.Invalid, "%s has joined once, and knows no coordinator that could say whether it is still a member", m.Name).
			WithNext("repeat the command with a token of drover token new --role %s", m.Role)
	}
	return false, errs.New(errs.Unavailable, "%s has joined once, and no coordinator says whether it is still a member: %w", m.Name, silence).
		WithNext("see that a coordinator can be reached from here, and ask again")
}

// startAfresh returns the advice that sets a machine's earlier membership aside.
func (m Member) startAfresh() string {
	state := workload.ShellWord(filepath.Dir(m.Dir))
	if m.Role == pki.RoleCoordinator {
		return "stop its daemon, run `mv -T " + state + " " + state + ".old`, and repeat the command"
	}
	return "stop its daemon, run `cd " + state + " && mv -T identity identity.old && rm -f generation`, and repeat the command"
}
