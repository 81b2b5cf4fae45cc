package programs

import (
	"os"
	"testing"

	"drover/client"
	"drover/configs/systemd"
	"drover/coordinator/api"
	"drover/internal/model/workload"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

const napUnit = `[Service]
ExecStart=/bin/sleep infinity
StandardOutput=null
StandardError=null
[Install]
WantedBy=multi-user.target
`

func TestAHostIsDrainedBeforeAnOrdinaryReboot(t *testing.T) {
	s := rebootingCluster(t, "alpha", "beta")
	for _, m := range s.Workers {
		for name, text := range map[string][]byte{"drover-drain": systemd.DrainUnit, "nap": []byte(napUnit)} {
			fixture.Check(t, os.WriteFile(m.Path("/etc/systemd/system/"+name+".service"), text, 0o644))
		}
	}
	s.Do(t, "label", "host", "alpha", api.ShutdownLabel+"=yes")
	hosttest.Run(t, s.Alpha.Host, "systemctl", "-q", "enable", "--now", "nap", "drover-drain")
	s.Do(t, "adopt", "nap", "--unit", "nap.service", "--host", "alpha")
	unbroken := countedRedis(t, s, "alpha", 0)
	boot := hosttest.Run(t, s.Alpha.Host, "cat", "/proc/sys/kernel/random/boot_id")

	hosttest.Run(t, s.Alpha.Host, "systemctl", "reboot")
	fixture.Await(t, s, "the drain begins", fixture.Of((*client.Client).Plan, "shutdown-alpha"), func(api.Plan) bool { return true })
	t.Log(s.Do(t, "watch", "plan/shutdown-alpha"))
	s.AwaitHost(t, "alpha", "alpha is back and uncordoned", func(h api.Host) bool { return h.Facts.Boot != boot && !h.Cordoned })
	for _, name := range []string{"nap", "of-alpha"} {
		if w := s.AwaitState(t, name, workload.Running); w.Owner != "beta" {
			t.Errorf("%s is on %s", name, w.Owner)
		}
	}
	if pid := hosttest.Run(t, s.Alpha.Host, "systemctl", "show", "nap", "-P", "MainPID"); pid != "0" {
		t.Errorf("the boot has started a second copy of the service: process %s", pid)
	}
	unbroken()
}
