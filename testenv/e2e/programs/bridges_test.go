package programs

import (
	"flag"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
)

var bridgeMoves = flag.Int("bridge-moves", 0, "how often more the set of containers and services moves under load")

// bridgedSite installs a site with a connection of each kind that crosses a bridge:
//
//	nginx → a published port, for each request → the container app → a name → the container db
//	app → its gateway → the service relay → a published port → db
//
// app counts in db, and reads the count back through relay. Neither connects twice.
const bridgedSite = `mkdir /srv/site; cat > /srv/site/app <<'END'
use IO::Socket::INET;
sub dial { my $c; select(undef, undef, undef, 0.1) until $c = IO::Socket::INET->new($_[0]); $c }
($db, $relay) = (dial("database:6379"), dial("10.89.37.1:7000"));
$listener = IO::Socket::INET->new(LocalPort => 8000, Listen => 64, ReuseAddr => 1);
while ($c = $listener->accept) {
	sysread($c, $request, 4096) or next;
	$key = (split " ", $request)[1];
	print $db "INCR $key\r\n"; $count = <$db>;
	print $relay "INCRBY $key 0\r\n"; <$relay> eq $count or $count = ":lost";
	printf $c "HTTP/1.0 200 OK\r\n\r\n%20000s", substr($count, 1);
	close $c;
}
END
cat > /srv/site/relay <<'END'
use IO::Socket::INET;
select(undef, undef, undef, 0.1) until $db = IO::Socket::INET->new("127.0.0.1:6380");
$listener = IO::Socket::INET->new(LocalAddr => "10.89.37.1:7000", Listen => 1, ReuseAddr => 1);
while ($c = $listener->accept) {
	while (<$c>) { print $db $_; print $c scalar <$db> }
}
END
printf '[Service]\nExecStart=/usr/bin/perl /srv/site/relay\n' > /etc/systemd/system/relay.service
echo 'server { listen 80; access_log off; location / { proxy_pass http://127.0.0.1:8000; } }' > /etc/nginx/sites-available/default
systemctl daemon-reload`

func TestContainersOnABridgeStayTogether(t *testing.T) {
	s := newClusterOf(t, cluster.Options{With: []string{"podman", "tools"}, Systemd: true, Workers: []string{"alpha", "beta", "gamma"}})
	gamma := s.Workers[2]
	for _, m := range s.Workers {
		on(t, m, bridgedSite+"\npodman network create --subnet 10.89.37.0/24 shop "+map[*cluster.Member]string{gamma: "--disable-dns"}[m])
	}
	hosttest.Image(t, s.Alpha.Host, "small", "/usr/bin/redis-server", "/usr/bin/redis-cli", "/usr/bin/perl", on(t, s.Alpha, "echo /usr/lib/*/perl-base"), "/srv/site")
	on(t, s.Alpha, `podman run -d --name db --network shop --network-alias database -p 127.0.0.1:6380:6379 small redis-server --protected-mode no --save ''
		podman run -d --name app --network shop -p 127.0.0.1:8000:8000 small perl /srv/site/app
		systemctl start relay nginx`)
	s.Do(t, "adopt", "db", "--container", "podman:db", "--host", "alpha")
	s.Do(t, "adopt", "app", "--container", "podman:app", "--host", "alpha")
	s.Do(t, "adopt", "relay", "--unit", "relay", "--host", "alpha")
	s.Do(t, "adopt", "web", "--unit", "nginx", "--host", "alpha", "--address", "10.77.0.63/24")
	soon(t, s.Alpha, "podman exec app perl -e 'open F, q(/proc/net/tcp); exit !grep /:1F40 00000000:0000 0A/, <F>'")
	answered, stop := shoppers(t, s, "10.77.0.63:80")
	areOn := func(m *cluster.Member, names ...string) {
		t.Helper()
		for _, name := range names {
			if w := s.Workload(t, name); w.Owner != m.Name || w.Migration != "" {
				t.Fatalf("%s is on %s, not on %s\n%s", name, w.Owner, m.Name, s.Do(t, "list", "moves"))
			}
		}
		if reply := on(t, m, "podman exec app redis-cli -h db ping; podman exec app redis-cli -h database ping"); reply != "PONG\nPONG" {
			t.Fatalf("on %s, db answers by its names: %s", m.Name, reply)
		}
	}
	all := []string{"web", "app", "relay", "db"}
	answered()

	s.Refuses(t, errs.Refused, []string{"app talks to db at 10.89.37.", "relay talks to db at 127.0.0.1:6380", "app talks to relay at 10.89.37.1:7000"},
		"migrate", "db", "--to", "beta")
	s.Refuses(t, errs.Refused, []string{"when it leaves this host"}, "migrate", "db", "--to", "beta", "--alone")
	report := awaitReport(t, s, "web", "gamma", "the doctor has seen nginx use the published port", func(r api.DoctorReport) bool {
		return len(findings(r, "NO-GO set", "web", "app", "127.0.0.1:8000")) > 0
	})
	finds(t, report, "NO-GO container gamma", "shop", "--disable-dns")

	s.Do(t, "cordon", "gamma")
	on(t, s.Beta, "echo Nice=1 >> /etc/systemd/system/relay.service; systemctl daemon-reload")
	const warning = "warning: relay: start files on beta"
	if a := s.Ask(t, "drain", "alpha"); a.Code != 0 || strings.Count(a.Complaint, warning) != 1 || !strings.Contains(s.Do(t, "show", "plan/drain-alpha"), warning) {
		t.Fatalf("the drain says:\n%s%s", a.Out, a.Complaint)
	}
	t.Log(s.Do(t, "list", "moves"))
	answered()
	areOn(s.Beta, all...)
	hasNoContainer(t, s.Alpha)
	s.Do(t, "uncordon", "alpha")
	for i := range 1 + 2**bridgeMoves { // resets must spare the connections within the set
		m := s.Move(t, "db", s.Workers[i%2].Name, "--with", "app", "--reset-connections="+map[int]string{0: "true", 1: "false"}[i%2])
		t.Logf("move %d: blackout %s", i, m.Blackout)
		answered()
		areOn(s.Workers[i%2], all...)
	}
	stop()

	t.Log("a container that dies in probation starts again beside the others")
	crash := crashesInProbation(t, s, "app", s.Beta, func() {
		on(t, s.Beta, "pid=$(podman inspect app -f '{{.State.Pid}}'); [ $pid -gt 1 ]; kill -9 $pid")
	})
	if len(crash.With) != 3 {
		t.Fatalf("app has moved with %v", crash.With)
	}
	for _, name := range all {
		awaitSettled(t, s, name)
	}
	areOn(s.Beta, all...)
	soon(t, s.Beta, "podman exec app perl -e 'open F, q(/proc/net/tcp); exit !grep /:1F40 00000000:0000 0A/, <F>'")
	if got, err := visit(t, s, "10.77.0.63:80").page("/again"); strings.TrimSpace(string(got)) != "1" {
		t.Errorf("after the crash the site answers %.40q: %v", strings.TrimSpace(string(got)), err)
	}
	s.Do(t, "rm", "app", "--host", "alpha")
	hasNoContainer(t, s.Alpha)
	s.Move(t, "db", "alpha")
	areOn(s.Alpha, all...)

	t.Log("containers that only know each other's names are recovered together")
	for _, name := range []string{"web", "app", "relay"} {
		s.Do(t, "rm", "--force", name)
	}
	s.Do(t, "label", "service", "db", api.SetLabel+"-")
	on(t, gamma, "podman network rm shop; podman network create --subnet 10.89.37.0/24 shop")
	s.Do(t, "uncordon", "gamma")
	on(t, s.Alpha, "podman run -d --replace --name app --network shop small perl -e sleep")
	s.Do(t, "adopt", "app", "--container", "podman:app", "--host", "alpha")
	s.Refuses(t, errs.Refused, []string{"app and db find each other by name"}, "migrate", "db", "--to", "beta")
	s.Do(t, "protect", "app", "--every", "1h", "--to", "beta")
	newestPoint(t, s, "app")
	newestPoint(t, s, "db")
	s.Do(t, "drill", "app")
	powerOff(t, s.Alpha)
	s.Do(t, "recover", "--host", "alpha", "--off", "alpha", "--reason", "a test has killed it")
	host := s.Member(t, s.Workload(t, "db").Owner)
	areOn(host, "app", "db")
	if count := on(t, host, "podman exec app redis-cli -h db get /again"); count != "1" {
		t.Errorf("the recovered db has counted %q", count)
	}
}
