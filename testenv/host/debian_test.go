package host_test

import (
	"testing"

	"drover/testenv/host"
	"drover/testenv/host/hosttest"
)

func TestHostsHaveWhatAStandardInstallationHas(t *testing.T) {
	bed := hosttest.Bed(t, "plain")
	booted, err := bed.Host(t.Context(), "booted", host.Options{Systemd: true})
	if err != nil {
		t.Fatal(err)
	}
	prints := func(h *host.Host, script, want string) {
		t.Helper()
		if got := hosttest.Run(t, h, "sh", "-ec", script); got != want {
			t.Errorf("on %s, %s prints %q, want %q", h.Name, script, got, want)
		}
	}
	for _, h := range bed.Hosts() {
		prints(h, "sysctl -n net.ipv4.conf.eth0.rp_filter net.ipv4.conf.eth0.promote_secondaries net.ipv4.ping_group_range", "2\n1\n0\t2147483647")
		prints(h, "systemd-analyze cat-config sysctl.d | grep -E '^-?(kernel|fs|vm)' || true", "") // they are the machine's
		prints(h, "findmnt -no VFS-OPTIONS /run", "rw,nosuid,nodev,noexec,relatime")
		prints(h, "ls /usr/sbin | grep -E 'policy-rc.d|start-stop-daemon'", "start-stop-daemon")
	}
	for _, unit := range []string{"dbus", "cron", "nftables", "systemd-journald", "systemd-logind", "logrotate.timer", "apt-daily.timer"} {
		prints(booted, "systemctl show -P ActiveState "+unit, "active")
	}
	prints(booted, "ls /var/log/journal/*/ | grep -x system.journal", "system.journal")
	prints(booted, "ss -Hlntu", "")
}
