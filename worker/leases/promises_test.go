package leases

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"testing"
	"time"

	"drover/internal/linux/freezer"
	"drover/internal/model/lease"
	"drover/internal/model/migration"
)

// guaranteed is a bench whose lease has ended, with real guarantors on beta and gamma.
type guaranteed struct {
	*bench
	dir        string
	guarantors map[string]*Guarantor // those that answer
}

var grant = lease.Grant{Epoch: 1, ID: long.ID, Term: 3}

func newGuaranteed(t *testing.T) *guaranteed {
	t.Helper()
	g := &guaranteed{bench: newBench(t), dir: t.TempDir(), guarantors: map[string]*Guarantor{}}
	g.boot("beta", "key")
	g.boot("gamma", "key")
	g.cfg.Dial = func(_ context.Context, host, _ string) (net.Conn, error) {
		guarantor := g.guarantors[host]
		if guarantor == nil {
			return nil, errors.New("it is off")
		}
		near, far := net.Pipe()
		go func() { _ = guarantor.Serve("alpha", far) }()
		return near, nil
	}
	answer := long
	answer.Fallback = &lease.Fallback{Term: grant.Term, Guarantors: map[string]string{"beta": "beta:7202", "gamma": "gamma:7202"}}
	g.hear(answer, false)
	g.lapse()
	return g
}

// boot starts a host's guarantor on the files of the last one.
func (g *guaranteed) boot(host, identity string) {
	guarantor, err := OpenGuarantor(filepath.Join(g.dir, host), identity, func(string, migration.Epoch) bool { return true })
	g.must(err)
	g.guarantors[host] = guarantor
}

func (g *guaranteed) lapse() {
	e := g.all["db"]
	e.Until = freezer.Now()
	g.must(g.extend("db", e))
}

// seek runs one round of promises, and checks whether the tree is frozen then.
func (g *guaranteed) seek(what string, frozen bool) {
	g.t.Helper()
	if g.promiseRound(g.t.Context()); g.frozen() != frozen {
		g.t.Fatalf("%s, frozen is %t; troubles: %v", what, !frozen, g.troubles)
	}
}

func TestOnlyThePromisesOfAllGuarantorsRenewALease(t *testing.T) {
	g := newGuaranteed(t)
	delete(g.guarantors, "gamma")
	g.seek("with one of two", true)
	g.boot("gamma", "key")
	g.open(g.cfg) // the next worker knows whom to ask
	g.seek("with both", false)
	if left := g.all["db"].Until - freezer.Now(); left > long.For {
		t.Errorf("the lease lasts another %s", left)
	}
}

func TestADenialEndsTheRenewalByPromises(t *testing.T) {
	g := newGuaranteed(t)
	g.hear(lease.Answer{}, true)
	g.seek("after a denial", true)
}

func TestARevocationOutlastsItsGuarantorsWorker(t *testing.T) {
	g := newGuaranteed(t)
	asked := time.Now()
	g.seek("before it", false)
	idle, err := g.guarantors["beta"].Revoke("db", lease.Revocation{Owner: "alpha", Grant: grant})
	if g.must(err); idle > time.Since(asked) {
		t.Errorf("the last promise is said to be %s old", idle)
	}
	g.lapse()
	g.boot("beta", "key")
	g.seek("after a restart", true)
	g.boot("beta", "the key of another cluster")
	g.seek("in another cluster", false)
}

func TestALaterEpochEndsThePromisesForEarlierOnes(t *testing.T) {
	g := newGuaranteed(t)
	g.must(g.guarantors["beta"].RevokeBefore(map[string]migration.Epoch{"db": grant.Epoch}))
	g.seek("at its own epoch", false)
	g.lapse()
	g.must(g.guarantors["beta"].RevokeBefore(map[string]migration.Epoch{"db": grant.Epoch + 1}))
	g.boot("beta", "key")
	g.seek("after a later one", true)
}
