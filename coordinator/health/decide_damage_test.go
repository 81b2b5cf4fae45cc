package health

import (
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/reason"
)

func TestHealthIsNotOKWithADamagedOrUnverifiedPoint(t *testing.T) {
	if severities[reason.PointDamaged].is != api.HealthError {
		t.Error("a damaged newest point is no error")
	}
	if severities[reason.PointKeyMissing].is != api.HealthError {
		t.Error("a newest point without its key is no error")
	}
	for _, code := range []string{reason.OlderDamaged, reason.PointsUnverified} {
		if severities[code].is != api.HealthWarning {
			t.Errorf("%s is no warning", code)
		}
	}
}

func TestHealthIsNotOKWithAPointThatHasFailedOrHadNoTrial(t *testing.T) {
	for code, want := range map[string]api.Severity{reason.PointUnrestorable: api.HealthError, reason.PointUntried: api.HealthWarning} {
		if got := SeverityOf(reason.Reason{Code: code}, time.Now()); got != want {
			t.Errorf("%s is %s", code, got)
		}
	}
}
