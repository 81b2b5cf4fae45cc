package maintenances

import (
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/plans"
)

func TestAForecastEndsWhenTheWindowsHaveHadRoomForAllWaves(t *testing.T) {
	friday := time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
	past := []api.Maintenance{{Spec: api.MaintenanceSpec{Command: "patch"}, Hosts: []api.MaintainedHost{{Took: 20 * time.Minute}, {}}}}
	first := []plans.Wave{{Takes: 10 * time.Minute}, {Takes: 30 * time.Minute}}
	for window, want := range map[string]string{
		"":                    "Fri 1 14:00",
		"Sat 02:00-06:00 UTC": "Sat 2 04:00",
		"Sat 02:00-03:30 UTC": "Sat 9 02:40",
	} {
		f := predict(api.MaintenanceSpec{Command: "patch", Window: window}, 3, first, past, friday)
		if got := f.Ends.UTC().Format("Mon 2 15:04"); got != want || f.Takes != 2*time.Hour || !f.HostMeasured {
			t.Errorf("with the window %q it ends %s, not %s: %+v", window, got, want, f)
		}
	}
}
