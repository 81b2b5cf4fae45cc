package setup

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"drover/internal/crypto/pki"
)

func TestAMachineWhoseCertificatesHaveExpiredJoinsAgainByTheSameKey(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "identity")
	synctest.Test(t, func(t *testing.T) {
		authority, err := pki.NewAuthority()
		if err != nil {
			t.Fatal(err)
		}
		id, err := authority.NewIdentity(pki.Worker("alpha"), time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		m := Member{Role: pki.RoleWorker, Name: "alpha", Dir: dir}
		if already, err := m.Joined(); already || err != nil {
			t.Errorf("before it joins: %v, %v", already, err)
		}
		if err := id.Save(dir); err != nil {
			t.Fatal(err)
		}
		if already, err := m.Joined(); !already || err != nil {
			t.Errorf("once it has joined: %v, %v", already, err)
		}
		time.Sleep(2 * time.Hour) //nolint:forbidigo // a bubble's time
		if already, err := m.Joined(); already || err != nil {
			t.Errorf("with expired certificates: %v, %v", already, err)
		}
		for range 2 { // the second after an answer was lost
			if key, err := m.key(); err != nil || !pki.SameKey(key.PublicKey(), id.Signer.PublicKey()) {
				t.Errorf("it asks with another key: %v", err)
			}
		}
	})
}

func TestAJoinCanBeRepeatedAfterAFullDiskLeftItsKeyEmpty(t *testing.T) {
	m := Member{Dir: t.TempDir()}
	if err := os.WriteFile(filepath.Join(m.Dir, pendingKey), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	first, err := m.key()
	if err != nil {
		t.Fatal(err)
	}
	if again, err := m.key(); err != nil || !pki.SameKey(first.PublicKey(), again.PublicKey()) {
		t.Errorf("the next attempt does not use the same key: %v", err)
	}
}

func TestAJoinThatHasSavedAPartOfItsIdentityIsRepeated(t *testing.T) {
	authority, err := pki.NewAuthority()
	if err != nil {
		t.Fatal(err)
	}
	id, err := authority.NewIdentity(pki.Worker("alpha"), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	for _, unwritten := range []string{"ca.pub", "user-cert.pub", "host-cert.pub"} {
		m := Member{Role: pki.RoleWorker, Name: "alpha", Dir: t.TempDir()}
		_, err := m.key()
		if err := errors.Join(err, id.Save(m.Dir), os.Remove(filepath.Join(m.Dir, unwritten))); err != nil {
			t.Fatal(err)
		}
		if already, err := m.Joined(); already || err != nil {
			t.Errorf("without %s: %v, %v", unwritten, already, err)
		}
	}
}
