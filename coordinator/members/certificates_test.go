package members

import (
	"testing"
	"time"

	"drover/internal/crypto/pki"
	"drover/internal/model/reason"
)

func TestACertificateThatIsNotRenewedBecomesAReason(t *testing.T) {
	now := time.Now()
	if why := CertificateReasons("worker", "alpha", now.Add(pki.MemberLife/2), now); why != nil {
		t.Errorf("half of its life is left: %v", why)
	}
	if why := CertificateReasons("worker", "alpha", now.Add(time.Hour), now); len(why) != 1 || why[0].Code != reason.CertificateExpires {
		t.Errorf("an hour is left: %v", why)
	}
}
