package setup

import (
	"context"
	"slices"
	"sync"
	"time"

	"drover/internal/crypto/pki"
	"drover/internal/wait"
)

// identityEvery is how often a daemon reads its stored identity.
const identityEvery = 2 * time.Second

// Stored is the identity that a running daemon keeps in a directory. It tells the daemon's own renewals from a join.
type Stored struct {
	dir string

	mu  sync.Mutex
	own []string // the user certificates that the daemon has loaded or saved
}

// NewStored returns the Stored of a daemon that has loaded id from dir.
func NewStored(dir string, id *pki.Identity) *Stored {
	return &Stored{dir: dir, own: []string{pki.Format(id.UserCert)}}
}

// Save stores an identity that the daemon has renewed.
func (s *Stored) Save(id *pki.Identity) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.own = append(s.own, pki.Format(id.UserCert))
	return id.Save(s.dir)
}

// AwaitRejoin reports whether the machine has joined again before ctx was done.
func (s *Stored) AwaitRejoin(ctx context.Context) bool {
	return wait.Until(ctx, identityEvery, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		id, err := pki.LoadGenuine(s.dir) // a join may be writing it
		return err == nil && !slices.Contains(s.own, pki.Format(id.UserCert))
	})
}
