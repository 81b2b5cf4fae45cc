package leases

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"net"
	"os"
	"sync"
	"time"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/model/lease"
	"drover/internal/model/migration"
)

// A host asks for promises on a channel of their own: it sends its grants by workload, as JSON, and gets the names of the
// workloads that have a promise.
const (
	maxMessage   = 1 << 20 // bytes
	answerWithin = 10 * time.Second
)

// Guarantor makes this host's promises for the leases of other hosts; see lease.Ledger. It is safe for concurrent use.
type Guarantor struct {
	file, identity string
	guarantees     func(workload string, epoch migration.Epoch) bool

	mu     sync.Mutex
	ledger *lease.Ledger
}

// revocations is the content of a Guarantor's file.
type revocations struct {
	// Identity is the fingerprint of the worker's key. A host that joins another cluster gets a new key, and that
	// cluster counts epochs and leases anew.
	Identity string                 `json:"identity"`
	Revoked  map[string]lease.Grant `json:"revoked"`
}

// OpenGuarantor reads the revocations in file. No earlier worker may still run. guarantees reports whether the host has
// reason to promise anything for a workload at that epoch.
func OpenGuarantor(file, identity string, guarantees func(workload string, epoch migration.Epoch) bool) (*Guarantor, error) {
	var stored revocations
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &stored)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, errs.New(errs.Failed, "read the revoked leases in %s: %w", file, err).
			WithNext("move it away once drover list hosts shows no other host as silent")
	}
	if stored.Identity != identity || stored.Revoked == nil {
		stored.Revoked = map[string]lease.Grant{}
	}
	return &Guarantor{file: file, identity: identity, guarantees: guarantees, ledger: lease.NewLedger(stored.Revoked, time.Now())}, nil
}

// Serve answers one request of a host.
func (g *Guarantor) Serve(host string, conn net.Conn) error {
	if err := conn.SetDeadline(time.Now().Add(answerWithin)); err != nil {
		return err
	}
	var grants map[string]lease.Grant
	if err := json.NewDecoder(io.LimitReader(conn, maxMessage)).Decode(&grants); err != nil {
		return err
	}
	var promised []string
	for name, grant := range grants {
		if g.guarantees(name, grant.Epoch) && g.promise(name, host, grant) {
			promised = append(promised, name)
		}
	}
	return json.NewEncoder(conn).Encode(promised)
}

func (g *Guarantor) promise(name, host string, grant lease.Grant) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.ledger.Promise(name, host, grant, time.Now())
}

// Revoke is lease.Ledger.Revoke. It returns once the revocation is on the disk.
func (g *Guarantor) Revoke(name string, r lease.Revocation) (idle time.Duration, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	idle = g.ledger.Revoke(name, r, time.Now())
	if err := g.storeLocked(); err != nil {
		return 0, err
	}
	return idle, nil
}

// RevokeBefore revokes each workload's leases from before an epoch. It writes to the disk only if that is news.
func (g *Guarantor) RevokeBefore(epochs map[string]migration.Epoch) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	news := false
	for name, epoch := range epochs {
		if epoch > g.ledger.Revoked[name].Epoch {
			g.ledger.Revoke(name, lease.Revocation{Grant: lease.Grant{Epoch: epoch}}, time.Now())
			news = true
		}
	}
	if !news {
		return nil
	}
	return g.storeLocked()
}

func (g *Guarantor) storeLocked() error {
	text, err := json.Marshal(revocations{Identity: g.identity, Revoked: g.ledger.Revoked})
	if err == nil {
		err = durable.Replace(g.file, text)
	}
	if err != nil {
		return errs.New(errs.Failed, "store the revoked leases: %w", err).WithNext("see that the disk of %s has room and can be written", g.file)
	}
	return nil
}

// askGuarantor is the other end of Guarantor.Serve. It closes conn.
func askGuarantor(ctx context.Context, conn net.Conn, grants map[string]lease.Grant) (promised []string, err error) {
	defer conn.Close()
	if deadline, ok := ctx.Deadline(); ok {
		err = conn.SetDeadline(deadline)
	}
	if err == nil {
		err = json.NewEncoder(conn).Encode(grants)
	}
	if err == nil {
		err = json.NewDecoder(io.LimitReader(conn, maxMessage)).Decode(&promised)
	}
	return promised, err
}
