package pki

import (
	"errors"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/crypto/ssh"
)

func TestAnIdentityLoadsAfterAnInterruptedRenewalOfExpiredCertificates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := authority(t)
		old := identity(t, a, Worker("alpha"))
		time.Sleep(48 * time.Hour) //nolint:forbidigo // a bubble's time
		next, err := a.Renew(old)
		if err != nil {
			t.Fatal(err)
		}
		for file, cert := range map[string]*ssh.Certificate{hostCertFile: next.HostCert, userCertFile: next.UserCert} {
			dir := t.TempDir()
			if err := errors.Join(old.Save(dir), writeFile(filepath.Join(dir, file), []byte(Format(cert)))); err != nil {
				t.Fatal(err)
			}
			if id, err := LoadGenuine(dir); err != nil {
				t.Errorf("with only %s renewed: %v", file, err)
			} else if !id.Expired() || id.Due().After(time.Now()) {
				t.Errorf("with only %s renewed, the next renewal is due at %s", file, id.Due())
			}
		}
	})
}
