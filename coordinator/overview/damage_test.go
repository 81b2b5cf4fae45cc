package overview

import (
	"testing"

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
