package linkserver

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/ssh"

	"drover/internal/crypto/pki"
	"drover/internal/wait"
	"drover/transfer/link"
)

const (
	// maxRenewalSleep limits the time between checks, because clocks get adjusted and machines get suspended.
	maxRenewalSleep = time.Minute
	// A failed renewal is retried after 1/retryPart of the certificate's remaining life, or maxRenewalSleep if shorter.
	retryPart = 20
)

// Renewal renews a daemon's certificates when a third of their lifetime is left, and switches its pool and server to
// the new ones. Existing connections last until the old certificates expire.
type Renewal struct {
	// Own is the daemon's initial identity.
	Own *pki.Identity
	// Ask gets an identity with new certificates for the same key.
	Ask func(ctx context.Context, id *pki.Identity) (*pki.Identity, error)
	// Save persists a new identity. It may be nil.
	Save   func(*pki.Identity) error
	Pool   *link.Pool
	Server *Server // nil if the daemon has no server
	Log    *slog.Logger

	turn    sync.Mutex                   // held while the identity changes
	now     atomic.Pointer[pki.Identity] // nil until the first renewal
	unsaved bool                         // the current certificates are not on disk; guarded by turn
}

// Run renews until ctx is done.
func (r *Renewal) Run(ctx context.Context) {
	for pause := time.Until(r.Identity().Due()); ; {
		r.retrySave()
		if !wait.Sleep(ctx, min(max(pause, time.Second), maxRenewalSleep)) {
			return
		}
		now := r.Identity()
		if pause = time.Until(now.Due()); pause > 0 && !now.Expired() {
			continue
		}
		next, err := r.Renew(ctx)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			pause = time.Until(now.Expires()) / retryPart
			r.Log.Warn("certificates could not be renewed; it is tried again", "expires", now.Expires(), "error", err)
			continue
		}
		pause = time.Until(next.Due())
		r.Log.Info("certificates were renewed", "expires", next.Expires())
	}
}

// Renew renews immediately, for example after the authority has changed its key.
func (r *Renewal) Renew(ctx context.Context) (*pki.Identity, error) {
	r.turn.Lock()
	defer r.turn.Unlock()
	next, err := r.Ask(ctx, r.Identity())
	if err != nil {
		return nil, err
	}
	return next, r.activate(next)
}

// Trust replaces the set of trusted authorities.
func (r *Renewal) Trust(trust pki.Trust) error {
	r.turn.Lock()
	defer r.turn.Unlock()
	next := *r.Identity()
	next.Trust = trust
	if err := next.Genuine(); err != nil { // its own certificates must stay valid
		return err
	}
	return r.activate(&next)
}

// Follow switches the daemon to the given authorities and to certificates issued by signing. It adds trust first, then
// renews, then removes trust, so the daemon always trusts its own certificates.
func (r *Renewal) Follow(ctx context.Context, trust pki.Trust, signing ssh.PublicKey) error {
	both := slices.Clone(r.Identity().Trust)
	for _, key := range trust {
		if !both.Has(key) {
			both = append(both, key)
		}
	}
	if !both.Same(r.Identity().Trust) {
		if err := r.Trust(both); err != nil {
			return err
		}
	}
	if !r.Identity().SignedBy(signing) {
		if _, err := r.Renew(ctx); err != nil {
			return err
		}
	}
	if !trust.Same(r.Identity().Trust) {
		return r.Trust(trust)
	}
	return nil
}

// activate saves an identity and then starts to use it, so that a restart never goes back to other authorities. A
// routine renewal is used even if it cannot be saved: a full disk must not lock the daemon out, and a daemon that starts
// with expired certificates renews them.
func (r *Renewal) activate(next *pki.Identity) error {
	if r.Save != nil {
		err := r.Save(next)
		if err != nil {
			if now := r.Identity(); !next.Trust.Same(now.Trust) || !now.SignedBy(next.UserCert.SignatureKey) {
				return err
			}
			r.Log.Warn("the new certificates are in use, but could not be saved; check the disk of the state directory", "error", err)
		}
		r.unsaved = err != nil
	}
	r.now.Store(next)
	r.Pool.Become(next)
	if r.Server != nil {
		r.Server.Become(next)
	}
	return nil
}

// retrySave saves the current identity if an earlier attempt has failed.
func (r *Renewal) retrySave() {
	r.turn.Lock()
	defer r.turn.Unlock()
	if r.unsaved {
		r.unsaved = r.Save(r.Identity()) != nil
	}
}

// Identity returns the daemon's current identity.
func (r *Renewal) Identity() *pki.Identity {
	if id := r.now.Load(); id != nil {
		return id
	}
	return r.Own
}

// Expires returns the expiry time of the current certificates.
func (r *Renewal) Expires() time.Time { return r.Identity().Expires() }
