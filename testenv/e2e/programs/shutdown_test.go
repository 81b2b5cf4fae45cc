package programs

import (
	"os"
	"strings"
	"testing"

	"drover/configs/systemd"
	"drover/coordinator/api"
	"drover/internal/workload"
	"drover/testenv/host/hosttest"
)

const napUnit = `[Service]
ExecStart=/bin/sleep infinity
StandardOutput=null
StandardError=null
[Install]
WantedBy=multi-user.target
`

func TestAHostIsDrainedBeforeAnOrdinaryReboot(t *testing.T) {
	s := rebootingStage(t, "alpha", "beta")
	for _, m := range s.Workers {
		for name, text := range map[string][]byte{"drover-drain": systemd.DrainUnit, "nap": []byte(napUnit)} {
			if err := os.WriteFile(m.Path("/etc/systemd/system/"+name+".service"), text, 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	s.do(t, "label", "host", "alpha", api.ShutdownLabel+"=yes")
	hosttest.Run(t, s.alpha.Host, "systemctl", "-q", "enable", "--now", "nap", "drover-drain")
	s.do(t, "adopt", "nap", "--unit", "nap.service", "--host", "alpha")
	unbroken := s.countedRedis(t, "alpha", 0)
	boot := hosttest.Run(t, s.alpha.Host, "cat", "/proc/sys/kernel/random/boot_id")

	hosttest.Run(t, s.alpha.Host, "systemctl", "reboot")
	hosttest.Eventually(t, "the drain begins", func() bool { return strings.Contains(s.do(t, "plans"), "shutdown-alpha") })
	t.Log(s.do(t, "plan", "watch", "shutdown-alpha"))
	hosttest.Eventually(t, "alpha is back and uncordoned", func() bool {
		var h api.Host
		return s.JSON(t.Context(), &h, "show", "host/alpha") == nil && h.Facts.Boot != boot && !h.Cordoned
	})
	for _, name := range []string{"nap", "of-alpha"} {
		if w := s.awaitState(t, name, workload.Running); w.Owner != "beta" {
			t.Errorf("%s is on %s", name, w.Owner)
		}
	}
	if pid := hosttest.Run(t, s.alpha.Host, "systemctl", "show", "nap", "-P", "MainPID"); pid != "0" {
		t.Errorf("the boot has started a second copy of the service: process %s", pid)
	}
	unbroken()
}
