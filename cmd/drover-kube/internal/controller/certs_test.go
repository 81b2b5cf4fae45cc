package controller

import (
	"bytes"
	"slices"
	"testing"
	"time"
)

func TestACertificateIsTrustedLongBeforeItIsServed(t *testing.T) {
	const day, life = 24 * time.Hour, 90 * 24 * time.Hour
	var all []certPair
	seen := map[string]bool{}
	for now, end := time.Now(), time.Now().Add(5*life); now.Before(end); now = now.Add(7 * day) {
		trusted, served, err := renewedCerts(all, "hook.svc", now, life)
		if err != nil {
			t.Fatal(err)
		}
		known := slices.ContainsFunc(all, func(p certPair) bool { return bytes.Equal(p.Certificate, served.Certificate) })
		if c, err := served.Parse(); err != nil || !known && all != nil || len(trusted) > 2 || c.Leaf.NotAfter.Before(now.Add(7*day)) || c.Leaf.VerifyHostname("hook.svc") != nil {
			t.Fatalf("on %s it serves one that was known: %v, of %d: %v", now, known, len(trusted), err)
		}
		all, seen[string(served.Certificate)] = trusted, true
	}
	if len(seen) < 5 {
		t.Errorf("it has served %d", len(seen))
	}
}

func TestADamagedOneIsReplaced(t *testing.T) {
	if trusted, _, err := renewedCerts([]certPair{{Certificate: []byte("x")}}, "hook.svc", time.Now(), time.Hour); err != nil || len(trusted) != 1 || !trusted[0].lasts(time.Now()) {
		t.Error(trusted, err)
	}
}
