package site

import (
	_ "embed"
	"strings"
	"testing"

	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

//go:embed testdata/offer.sh
var offerScript string

// holdAptsLock keeps the lock on apt's lists, as the daily update of a host that has just booted does, until /run/free exists.
const holdAptsLock = `systemd-run -qu lister --service-type oneshot --no-block python3 -c 'import fcntl, os, time
lock = open("/var/lib/apt/lists/lock", "w"); fcntl.lockf(lock, fcntl.LOCK_EX); open("/run/held", "w")
while not os.path.exists("/run/free"): time.sleep(0.1)'`

func TestPackagesStayInStep(t *testing.T) {
	c := fixture.New(t, cluster.Options{Systemd: true, Workers: []string{"alpha", "beta", "gamma"}})
	alpha, beta, gamma := c.Member(t, "alpha"), c.Member(t, "beta"), c.Member(t, "gamma")
	for _, m := range c.Workers {
		fixture.Sh(t, m.Host, offerScript)
	}
	const addMaker = "echo 'deb [trusted=yes] file:/var/local/maker ./' >/etc/apt/sources.list.d/maker.list; "
	fixture.Sh(t, alpha.Host, addMaker+`useradd -r -u 700 kiosk; useradd -r -u 701 helper; apt-get -qq update
		mkdir /etc/kiosk; printf 'root /usr/share/blog\nlook /usr/share/theme\n# /usr/share/tool\n' >/etc/kiosk/kiosk.conf
		apt-get -qqy install kiosk=2 blog tool kiosk-search this qemu-guest-agent /var/local/private/theme_2.deb; apt-mark hold kiosk`)
	fixture.Sh(t, beta.Host, `useradd -r -u 700 helper; useradd -r -u 701 other; install -o helper -m 4755 /bin/true /opt/helps
		dpkg -i /var/local/debian/tool_1.deb /var/local/debian/that_1.deb`)
	c.Do(t, "adopt", "kiosk", "--unit", "kiosk", "--host", "alpha")

	t.Log("the doctor demands only what is related to the service")
	a := c.Ask(t, "doctor", "kiosk", "--to", "beta")
	if !a.Is(errs.Refused) || !strings.Contains(a.Out, "package:blog") || !strings.Contains(a.Out, "package:kiosk-search") || strings.Contains(a.Out, "package:tool") {
		t.Errorf("the doctor says %s", a)
	}

	t.Log("a preparation waits for another apt, brings all else, and installs no older version")
	fixture.Sh(t, beta.Host, holdAptsLock)
	fixture.AwaitSh(t, beta.Host, "the lock is held", "test -e /run/held")
	hosttest.Start(t, c.Coordinators[0].Host, "prepare", "sh", "-c", "drover prepare beta >/run/said 2>&1; echo $? >/run/code")
	fixture.AwaitSh(t, c.Coordinators[0].Host, "it waits", "grep 'waiting for another apt' /run/said")
	fixture.Sh(t, beta.Host, "touch /run/free")
	fixture.AwaitSh(t, c.Coordinators[0].Host, "it has ended", "test -s /run/code")
	said := fixture.Sh(t, c.Coordinators[0].Host, "cat /run/said; echo exit code $(cat /run/code)")
	for _, want := range []string{"left: package theme", "apt has only 1, which is older than 2", "known to need them: this", "exit code 5"} {
		if !strings.Contains(said, want) {
			t.Errorf("drover prepare does not say %q:\n%s", want, said)
		}
	}
	const state = `cd /usr/share; grep . blog/version kiosk*/version tool/version; apt-mark showhold; id -u kiosk; id -u helper
		systemctl is-enabled sessions.timer; systemctl is-active sessions.timer`
	if got, want := fixture.Sh(t, beta.Host, state), fixture.Sh(t, alpha.Host, state); got != want {
		t.Errorf("beta has\n%s\nand alpha has\n%s", got, want)
	}
	fixture.Sh(t, beta.Host, `test "$(stat -c '%U %a' /opt/helps)" = 'helper 4755'; test ! -e /usr/share/qemu-guest-agent; test ! -e /usr/share/theme
		test "$(systemctl show -P UnitFileState kiosk) $(systemctl show -P ActiveState kiosk)" = 'disabled inactive'`)
	fixture.Sh(t, beta.Host, "dpkg -i /var/local/debian/theme_1.deb")
	c.Refuses(t, errs.Refused, []string{"would go back from theme 2 to 1"}, "migrate", "kiosk", "--to", "beta")
	fixture.Sh(t, beta.Host, "dpkg -i /var/local/private/theme_2.deb")
	c.Do(t, "prepare", "beta")

	t.Log("a prepared point host follows an installation, and health names one that was set up by hand")
	fixture.Sh(t, gamma.Host, addMaker+`useradd -r -u 700 kiosk; apt-get -qq update
		apt-get -qqy install kiosk=2 blog kiosk-search /var/local/private/theme_2.deb; systemctl -q disable --now kiosk`)
	c.Do(t, "protect", "kiosk", "--every", "1h", "--to", "beta", "--to", "gamma", "--copies", "2")
	fixture.Sh(t, alpha.Host, "apt-get -qqy --allow-change-held-packages install kiosk-mail kiosk=3; apt-mark hold kiosk")
	fixture.AwaitSh(t, beta.Host, "beta has followed", "test -e /usr/share/kiosk-mail; grep -x 3 /usr/share/kiosk/version; apt-mark showhold | grep kiosk")
	fixture.Check(t, gamma.Restart(t.Context())) // the doctor would check it again only in ten minutes
	if p := c.AwaitProblem(t, reason.PointsIncomplete, "kiosk"); !strings.Contains(p.Text, "on gamma") || !strings.Contains(p.Text, "kiosk-mail") {
		t.Errorf("health says %+v", p)
	}
	fixture.Sh(t, gamma.Host, "test ! -e /usr/share/kiosk-mail")
	c.Do(t, "unprotect", "kiosk")
	c.Move(t, "kiosk", "beta")
}
