package programs

import (
	"slices"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// Releases 0.1.0 and 0.2.0 have restored a unit's tree without telling systemd. Such a record is that of a plain process
// that has moved, except that it names the unit.
func TestAUnitWhoseTreeAnEarlierReleaseHasRestoredOutsideItIsDisarmed(t *testing.T) {
	s := unitCluster(t)
	s.Do(t, "adopt", "stray", "--host", "alpha", "--pid", on(t, s.Alpha, "cd /; setsid sleep 100000 </dev/null >/dev/null 2>&1 & echo $!"))
	s.Do(t, "migrate", "stray", "--to", "beta")
	on(t, s.Beta, `systemctl stop drover-worker
	python3 - <<- END
		import json
		file = "/var/lib/drover/workloads/stray/record.json"
		record = json.load(open(file))
		record["spec"]["find"] = {"unit": "stray.service"}
		json.dump(record, open(file, "w"))
	END
	printf '[Service]\nExecStart=sleep 200000\n' >/etc/systemd/system/stray.service; systemctl start stray
	systemctl start drover-worker`)

	t.Log("a unit that runs beside the tree is reported")
	hosttest.Eventually(t, "health reports the second copy", func() bool {
		return slices.ContainsFunc(fixture.Problems(s.Health(t), reason.RepairFailed, "beta"), func(p api.Problem) bool {
			return strings.Contains(p.Text, "stray from starting twice")
		})
	})

	t.Log("once it is stopped, it cannot start again")
	on(t, s.Beta, "systemctl stop stray")
	soon(t, s.Beta, `grep -q '"disarmed": true' /var/lib/drover/workloads/stray/record.json && systemctl cat stray | grep -q ^ConditionPathExists`)
	on(t, s.Beta, "systemctl start stray; ! systemctl is-active stray")

	t.Log("a restart's advice gives the service back to systemd")
	_, advice, _ := strings.Cut(s.Refuses(t, errs.Refused, []string{"stray.service"}, "restart", "stray").Complaint, "→")
	fixture.Sh(t, s.Coordinators[0].Host, advice)
	on(t, s.Beta, "systemctl is-active stray")
}
