package members

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/rpc"
)

// keyring holds this coordinator's private keys of the cluster's authority: usually one, and two during a key rotation.
// The record says which one signs and which are trusted.
type keyring struct {
	save func(now, next *pki.Authority) error // if nil, the keys are not persisted

	mu        sync.Mutex
	now, next *pki.Authority // next is nil unless there is a new one
}

// holder returns the authority with that public key, or nil if this coordinator lacks it. "" selects the key from
// before the first rotation.
func (k *keyring) holder(public string) *pki.Authority {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, a := range []*pki.Authority{k.now, k.next} {
		if a != nil && (public == "" || pki.Format(a.PublicKey()) == public) {
			return a
		}
	}
	return nil
}

// fingerprints returns the fingerprints of all keys in the ring.
func (k *keyring) fingerprints() (all []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, a := range []*pki.Authority{k.now, k.next} {
		if a != nil {
			all = append(all, a.Fingerprint())
		}
	}
	return all
}

// take stores a new key that will sign later.
func (k *keyring) take(next *pki.Authority) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.put(k.now, next)
}

// promote replaces the old key with the new one, if public names the new one.
func (k *keyring) promote(public string) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.next == nil || pki.Format(k.next.PublicKey()) != public {
		return nil
	}
	return k.put(k.next, nil)
}

func (k *keyring) put(now, next *pki.Authority) error {
	if k.save != nil {
		if err := k.save(now, next); err != nil {
			return errs.New(errs.Failed, "keep the cluster's key: %w", err)
		}
	}
	k.now, k.next = now, next
	return nil
}

// Authority returns the authority that signs now.
func (mb *Members) Authority() (*pki.Authority, error) {
	var signs string
	mb.node.Read(func(s *record.State) { signs = s.Signing() })
	if a := mb.keys.holder(signs); a != nil {
		return a, nil
	}
	return nil, errs.New(errs.Failed, "coordinator %s does not hold the cluster's key", mb.node.Name).
		WithNext("take it out and join it again: drover rm coordinator/%s", mb.node.Name)
}

// Holder returns the authority with that public key, or nil if this coordinator lacks it; "" selects the first.
func (mb *Members) Holder(public string) *pki.Authority { return mb.keys.holder(public) }

// Trusted returns the trusted keys and the signing key. Both are nil before the first rotation.
func Trusted(s *record.State) (trust pki.Trust, signing ssh.PublicKey) {
	for _, k := range s.Keys {
		key, err := pki.ParsePublicKey(k.Key)
		if err != nil {
			continue // it was checked before it was proposed
		}
		trust = append(trust, key)
		if k.Signs {
			signing = key
		}
	}
	return trust, signing
}

// followKeys keeps this coordinator's trusted keys, certificates and private keys in line with the record, until ctx is
// done.
func (mb *Members) followKeys(ctx context.Context) {
	for {
		changed := mb.node.Changed()
		var trust pki.Trust
		var signing ssh.PublicKey
		var isCurrent bool // after a start, the snapshot may have a key that the log retires
		mb.node.Read(func(s *record.State) { trust, signing = Trusted(s) })
		mb.node.ReadLatest(func(s *record.State) {
			latest, _ := Trusted(s)
			isCurrent = latest.Same(trust)
		})
		if signing != nil && isCurrent {
			if err := errors.Join(mb.keys.promote(pki.Format(signing)), mb.Certs.Follow(ctx, trust, signing)); err != nil && ctx.Err() == nil {
				mb.node.Log.Error("the cluster's key has changed and cannot be followed", "error", err)
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// KeyPath is the route on which the leader delivers a new key of the authority.
const KeyPath = "/v1/self/key"

type newKey struct {
	PEM string `json:"pem"`
}

// ServeKey stores the new key that the leader delivers.
func (mb *Members) ServeKey(w http.ResponseWriter, r *http.Request, caller pki.Principal) {
	if caller.Role != pki.RoleCoordinator {
		rpc.WriteError(w, errs.New(errs.Forbidden, "%s may not bring a key: it takes a caller of the role coordinator", caller))
		return
	}
	mux := http.NewServeMux()
	rpc.Handle(mux, "POST "+KeyPath, func(_ *http.Request, in newKey) (rpc.None, error) {
		next, err := pki.ParseAuthority([]byte(in.PEM))
		if err != nil {
			return rpc.None{}, err
		}
		return rpc.None{}, mb.keys.take(next)
	})
	mux.ServeHTTP(w, r)
}

// RotateKeys performs one step of a key rotation. See api.Coordinator.
func (mb *Members) RotateKeys(ctx context.Context, facts Facts, step string, force bool) error {
	if err := mb.node.Fresh(ctx); err != nil {
		return err
	}
	mb.membership.Lock() // a coordinator that joined meanwhile would lack the new key
	defer mb.membership.Unlock()
	keys := mb.node.View().Keys
	pending := len(keys) == 2 && !keys[1].Signs
	var change record.Change
	var err error
	switch {
	case step == api.KeyBegin:
		change, err = mb.distribute(ctx)
	case len(keys) < 2:
		err = errs.New(errs.Conflict, "the cluster's key is not being changed: there is nothing to %s", step).WithNext("begin with drover cluster rotate-keys")
	case len(keys) != 2 || pending == (step == api.KeyRetire):
		err = errs.New(errs.Conflict, "the cluster's key is not at the step for %q", step).WithNext("drover status says how far it is")
	case step == api.KeySwitch:
		change, err = record.KeySwitch{To: keys[1].Key}, mb.allReady(ctx, facts, keys[1].Key, force)
	case step == api.KeyCancel:
		change = record.KeyRetire{Key: keys[1].Key}
	case step == api.KeyRetire:
		change, err = record.KeyRetire{Key: keys[0].Key}, errors.Join(mb.allReady(ctx, facts, keys[0].Key, force), mb.transfersOver(keys[1].Since, force))
	default:
		err = errs.New(errs.Invalid, "a change of the cluster's key has no step %q", step)
	}
	if err != nil {
		return err
	}
	if err := mb.node.Record(ctx, change); err != nil {
		return err
	}
	mb.node.Log.Warn("the cluster's key is being changed", "step", step, "by", node.By(ctx))
	return nil
}

// distribute creates a key and sends it to every coordinator. The key has no effect until it is in the record.
func (mb *Members) distribute(ctx context.Context) (record.Change, error) {
	now, err := mb.Authority()
	if err != nil {
		return nil, err
	}
	next, err := pki.NewAuthority()
	if err != nil {
		return nil, err
	}
	pem, err := next.PEM()
	if err != nil {
		return nil, err
	}
	change := record.KeyAdd{Old: pki.Format(now.PublicKey()), New: pki.Format(next.PublicKey())}
	if len(mb.node.View().Keys) > 1 {
		return change, nil // the record refuses it, and says why
	}
	for _, m := range node.Sorted(mb.node.View().Members) {
		if m.Name == mb.node.Name {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, 5*time.Second)
		err := rpc.Call(limited, mb.node.Peer(m.Name, m.Address), "POST", KeyPath, newKey{string(pem)}, nil)
		cancel()
		if err != nil {
			return nil, errs.New(errs.Conflict, "coordinator %s did not take the new key: %w", m.Name, err).
				WithNext("see that it runs, or take it out: drover rm coordinator/%s", m.Name)
		}
	}
	return change, mb.keys.take(next)
}

// allReady refuses a rotation step that would lock a member out, unless force is set.
func (mb *Members) allReady(ctx context.Context, facts Facts, key string, force bool) error {
	for _, k := range mb.keyStates(facts, mb.states(ctx)) {
		if k.Key == key && len(k.Waiting) > 0 && !force {
			return errs.New(errs.Conflict, "not every member is ready: %s", strings.Join(k.Waiting, ", ")).
				WithNext("wait for them, take out those that are gone, or leave them behind with --force: they join again with a token")
		}
	}
	return nil
}

// transfersOver refuses while a migration still copies with a certificate signed by the old key.
func (mb *Members) transfersOver(since time.Time, force bool) error {
	for _, m := range node.Sorted(mb.node.View().Migrations) {
		if !m.Phase.Decided() && m.Transitions[0].Time.Before(since) && !force {
			return errs.New(errs.Conflict, "migration %s copies by a certificate of the old key", m.ID).
				WithNext("wait for it, abort it, or have it fail with --force")
		}
	}
	return nil
}

// keyStates returns the record's keys. For the key that does not sign, it lists the members that block the next step. A
// new key needs all members to trust it and all coordinators to hold it. An old key must have signed no member's
// current certificates.
func (mb *Members) keyStates(facts Facts, members []api.CoordinatorState) (out []api.ClusterKey) {
	var keys []record.ClusterKey
	mb.node.Read(func(s *record.State) { keys = slices.Clone(s.Keys) })
	for i, k := range keys {
		key, err := pki.ParsePublicKey(k.Key)
		if err != nil {
			continue
		}
		state := api.ClusterKey{Key: k.Key, Fingerprint: ssh.FingerprintSHA256(key), Signs: k.Signs, Since: k.Since}
		if !k.Signs {
			waits := func(trusts []string, signedBy string) bool {
				if i == 0 {
					return signedBy == "" || signedBy == state.Fingerprint
				}
				return !slices.Contains(trusts, state.Fingerprint)
			}
			for _, m := range members {
				lacks := i > 0 && !slices.Contains(m.Holds, state.Fingerprint) // a deposed leader may have delivered a different key
				if waits(m.Trusts, m.SignedBy) || lacks {
					state.Waiting = append(state.Waiting, "coordinator "+m.Name)
				}
			}
			for _, h := range mb.node.Hosts() {
				if said := facts(h.Name); waits(said.Trusts, said.SignedBy) {
					state.Waiting = append(state.Waiting, "host "+h.Name)
				}
			}
		}
		out = append(out, state)
	}
	return out
}

// Permit returns the certificate with which a host may make a transfer for ttl. what names the transfer in errors.
func (mb *Members) Permit(from record.Host, t pki.Transfer, ttl time.Duration, what string) (string, error) {
	key, err := pki.ParsePublicKey(from.Key)
	if err != nil {
		return "", errs.New(errs.Failed, "permit %s to send %s: its key: %w", t.Source, what, err)
	}
	ca, err := mb.Authority()
	if err != nil {
		return "", err
	}
	cert, err := ca.SignTransfer(key, t, ttl+pki.Skew) // the target's clock may be ahead
	if err != nil {
		return "", errs.New(errs.KindOf(err), "permit %s to send %s: %w", t.Source, what, err)
	}
	return pki.Format(cert), nil
}
