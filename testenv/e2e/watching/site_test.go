package watching

import (
	"regexp"
	"strings"
	"testing"

	"drover/internal/errs"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// site starts two units that a connection ties together, and a timer. shop prints a number four times a second.
const site = `cd /etc/systemd/system
cat >/usr/local/bin/shop <<'END'
#!/bin/bash
until exec 3<>/dev/tcp/127.0.0.1/6400; do sleep 1; done
exec perl -e '$| = 1; while (++$n) { print "<order> $n\n"; select undef, undef, undef, 0.25 }'
END
chmod +x /usr/local/bin/shop
printf '[Service]\nExecStart=/usr/local/bin/shop\n' >shop.service
printf '[Service]\nExecStart=/usr/bin/redis-server --bind 127.0.0.1 --port 6400 --save ""\n' >cache.service
printf '[Timer]\nOnCalendar=2100-01-01\n' >shop.timer
systemctl daemon-reload
systemctl start cache shop shop.timer`

// ring starts a unit with an io_uring that cannot move (IORING_SETUP_SINGLE_ISSUER).
const ring = `cat >/usr/local/bin/ring <<'END'
#!/usr/bin/perl
$| = 1; $params = "\0" x 9 . "\x10" . "\0" x 110; syscall(425, 4, $params) >= 0 or die $!; print "open\n"; sleep
END
chmod +x /usr/local/bin/ring
printf '[Service]\nExecStart=/usr/local/bin/ring\n' >/etc/systemd/system/ring.service
systemctl daemon-reload
systemctl start ring`

func TestThePageAdoptsMovesAndMaintainsASetOfUnits(t *testing.T) {
	t.Parallel()
	ctx, bed := t.Context(), hosttest.Bed(t)
	b, c := newBrowser(t, deskHost(t, bed)), fixture.NewIn(t, bed, cluster.Options{Systemd: true})
	fixture.Sh(t, c.Alpha.Host, site)
	fixture.AwaitSh(t, c.Alpha.Host, "the shop runs", "journalctl -u shop | grep -q order")
	url := must(c.Page(ctx, listen(t, b.host), "--control"))(t)
	shows := func(name, pattern string) {
		t.Helper()
		b.awaitText("main", pattern)
		b.fitsEveryScreen("site-" + name)
	}
	ask := func(page, action, pattern string) {
		t.Helper()
		b.open(url + page)
		b.click("[href^='do/" + action + "/']")
		shows(action, pattern)
	}
	confirm := func() {
		t.Helper()
		b.click(".primary")
		b.await("document.querySelector('header .ok, header .bad, [role=alert]')")
		if b.eval("!document.querySelector('header .ok')") == true {
			t.Fatal(b.eval("document.querySelector('main').innerText"))
		}
	}
	ask("host/alpha", "adopt", "cache.service.*shop.service")
	const addresses = "document.querySelectorAll('[name^=address-]')"
	b.eval(addresses + ".forEach(field => field.value = '10.77.0.201/24')")
	b.click(".primary")
	b.awaitText("[role=alert]", "cannot both have the address.*nothing was adopted")
	b.await("%s[1].value == '10.77.0.201/24'", addresses)
	b.eval(addresses + ".forEach(field => field.value = '')")
	confirm()
	set := "set/" + c.Workload(t, "shop").Labels["drover/set"]
	ask("host/beta", "prepare", "shop.service")
	confirm()
	shows("prepared", "beta has the packages")

	follower := hosttest.Start(t, c.Coordinators[0].Host, "logs", "drover", "logs", set, "-f")
	hosttest.Eventually(t, "the log has both units", func() bool {
		return strings.Contains(follower.Log(), "<order> 1\n") && regexp.MustCompile(`cache \| .*Ready to accept`).MatchString(follower.Log())
	})
	ask(set, "migrate", "Move the set")
	confirm()
	shows("move", "cache.*shop.*Where the pause.*dump")
	countsOn(t, c, follower.Log, "shop")
	b.open(url + set)
	shows("set", "beta.*unit shop.service.*shop.timer.*set of 2.*<order>")
	if top := c.Do(t, "top"); strings.Count(top, set+" (2)") != 2 {
		t.Errorf("the set and its move are not one row each:\n%s", top)
	}
	c.Refuses(t, errs.Invalid, []string{"shop.service"}, "logs", "shop", "--stream", "stderr")

	for i, page := range []string{"workload/shop", set} {
		ask(page, "restart", "connections are lost")
		confirm()
		hosttest.Eventually(t, "the shop has begun anew", func() bool { return strings.Count(c.Do(t, "logs", "shop"), "<order> 1\n") == i+1 })
	}

	ask("host/beta", "maintain", "Plan a maintenance")
	b.eval(`document.forms[0].command.value = 'echo "<patched>" >/run/patched'; document.forms[0]['no-reboot'].checked = true`)
	b.click(".primary")
	shows("plan", "<patched>.*set of 2.*beta → alpha")
	confirm()
	fixture.Sh(t, c.Beta.Host, "grep -x '<patched>' /run/patched")
	b.open(url + "workload/shop")
	shows("service", "alpha.*unit shop.service.*<order>")

	fixture.Sh(t, c.Alpha.Host, ring)
	fixture.AwaitSh(t, c.Alpha.Host, "the ring is open", "journalctl -u ring | grep -q ': open'")
	c.Do(t, "adopt", "ring", "--unit", "ring", "--host", "alpha")
	c.Do(t, "label", "service", "ring", "drover/set="+c.Workload(t, "shop").SetName())
	c.Do(t, "prepare", "beta")
	ask(set, "migrate", "io_uring")
	b.await("!document.querySelector('.primary')")
	b.eval("document.forms[0].mode.value = 'auto'")
	b.click("[name=step]")
	shows("mixed", "to beta, and restart ring")
	confirm()
	b.awaitText("#cold", ": ring$")

	ask(set, "release", "Release the set")
	confirm()
	shows("released", "shop is released on beta")
}
