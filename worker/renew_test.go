package worker_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/crypto/pki"
	"drover/testenv/inprocess"
	"drover/testenv/testwait"
)

// certifiedFor lets a host join whose certificates last that long. It saves renewed ones in dir.
func certifiedFor(t *testing.T, c *inprocess.Cluster, life time.Duration) (w *inprocess.Worker, dir string) {
	t.Helper()
	w, dir = c.JoinWorker("alpha"), filepath.Join(t.TempDir(), "identity")
	id := w.Config.Identity
	var err error
	if id.HostCert, id.UserCert, err = c.Authority.Certify(id.Signer.PublicKey(), id.Principal(), life); err != nil {
		t.Fatal(err)
	}
	w.Config.SaveIdentity = func(id *pki.Identity) error { return id.Save(dir) }
	return w, dir
}

func isRenewed(h api.Host) bool { return time.Until(h.Facts.CertificateUntil) > 23*time.Hour }

func TestAWorkerRenewsItsCertificatesAndKeepsThem(t *testing.T) {
	alpha, dir := certifiedFor(t, inprocess.New(t, 1), time.Minute) // a third of its life is more than is left
	key := alpha.Config.Identity.Signer.PublicKey()
	alpha.Start()
	alpha.Await("has renewed", isRenewed)
	kept, err := pki.LoadIdentity(dir)
	if err != nil {
		t.Fatal(err)
	}
	if kept.Principal() != pki.Worker("alpha") || !pki.SameKey(kept.Signer.PublicKey(), key) || time.Until(kept.Expires()) < 23*time.Hour {
		t.Errorf("it has kept %s until %v", kept.Principal(), kept.Expires())
	}
}

func TestAWorkerThatWasOffForTooLongRenewsByItsKey(t *testing.T) {
	alpha, _ := certifiedFor(t, inprocess.New(t, 1), time.Millisecond)
	testwait.Until(t, "its certificates expire", alpha.Config.Identity.Expired)
	alpha.Start()
	alpha.Await("has renewed", isRenewed)
}

func TestAWorkerThatIsNotRenewedGoesOnWhileItsCertificatesLast(t *testing.T) {
	c := inprocess.New(t, 1)
	alpha, dir := certifiedFor(t, c, time.Minute)
	until := alpha.Config.Identity.Expires()
	c.Leader().Stop()
	alpha.Start()
	if facts, err := alpha.API().Host(t.Context()); err != nil || !facts.CertificateUntil.Equal(until) {
		t.Errorf("it is certified until %s: %v", facts.CertificateUntil, err)
	}
	if _, err := os.Stat(dir); err == nil {
		t.Error("what was not renewed was saved")
	}
}

func TestAWorkerFollowsAChangeOfTheClustersKey(t *testing.T) {
	c := inprocess.New(t, 1)
	alpha, dir := certifiedFor(t, c, 24*time.Hour)
	alpha.Start()
	for _, step := range []string{api.KeyBegin, api.KeySwitch} {
		testwait.Until(t, "the cluster can "+step, func() bool {
			_, err := c.API().RotateKeys(t.Context(), step, false)
			return err == nil
		})
	}
	f := alpha.Await("is certified by the new key", func(h api.Host) bool {
		return h.Facts.SignedBy != c.Authority.Fingerprint() && len(h.Facts.Trusts) == 2
	}).Facts
	if kept, err := pki.LoadIdentity(dir); err != nil || kept.SignedBy(c.Authority.PublicKey()) || len(kept.Trust) != len(f.Trusts) {
		t.Errorf("it has kept %v: %v", kept, err)
	}
}
