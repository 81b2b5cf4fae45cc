package link

import (
	"testing"
	"testing/synctest"
	"time"

	"drover/internal/crypto/pki"
)

func TestAnExpiredHostIsAcceptedOnlyByItsKnownKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca, err := pki.NewAuthority()
		if err != nil {
			t.Fatal(err)
		}
		id, err := ca.NewIdentity(pki.Worker("alpha"), time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		plain := AsDaemon(id)
		knowing := plain.Knowing(map[string]string{"worker:alpha": pki.Format(id.HostCert.Key), "worker:beta": ""})
		time.Sleep(24 * time.Hour) //nolint:forbidigo // a bubble's time
		if _, err := identify(id.HostCert, knowing, "worker:alpha"); err != nil {
			t.Error(err)
		}
		if _, err := identify(id.HostCert, knowing, "worker:beta"); err == nil {
			t.Error("it passes for another host")
		}
		if _, err := identify(id.HostCert, plain, "worker:alpha"); err == nil {
			t.Error("it passes without a known key")
		}
	})
}
