package programs

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/testenv/internal/fixture"
)

// openRing is Python that opens an io_uring that cannot move (IORING_SETUP_SINGLE_ISSUER).
const openRing = "import ctypes; assert ctypes.CDLL(None).syscall(425, 4, ctypes.create_string_buffer(bytes(9) + bytes([16]), 120)) >= 0\n"

// awaitSetOn waits until the members run on a host, and their moves are over.
func awaitSetOn(t *testing.T, s *fixture.Cluster, host string, members ...string) {
	t.Helper()
	for _, name := range members {
		s.AwaitWorkload(t, name, name+" runs on "+host, func(w api.Workload) bool {
			return w.Owner == host && w.Migration == "" && w.Status.State == workload.Running
		})
	}
}

// foresees fails unless a command with --fallback cold says what is to become of the members.
func foresees(t *testing.T, s *fixture.Cluster, plan string, command ...string) {
	t.Helper()
	said := s.Do(t, append(command, "--fallback", "cold")...)
	if !strings.Contains(strings.Join(strings.Fields(said), " "), plan) {
		t.Fatalf("%s does not say %q:\n%s", command, plan, said)
	}
}

// goesBack moves a set of which one member fails to start on the target.
func goesBack(t *testing.T, s *fixture.Cluster, name, to string) {
	t.Helper()
	if m, err := s.Migrate(t.Context(), nil, name, to, "--fallback", "cold"); m.Verdict != migration.Reclaim {
		t.Fatalf("the verdict is %q: %s: %v", m.Verdict, m.Reason, err)
	}
}

// provesAll has drover prove the last move of each member.
func provesAll(t *testing.T, s *fixture.Cluster, members ...string) {
	t.Helper()
	for _, name := range members {
		last := fixture.Decode[[]api.Migration](t, s, "list", "moves", name)[0]
		t.Logf("%s: %s, cold: %t, paused for %s, %+v", name, last.Verdict, last.Options.IsCold(), last.Blackout, last.Pause.Target)
		s.Do(t, "prove", string(last.ID))
	}
}

func TestLiveAndColdMembersShareAnAddress(t *testing.T) {
	s := serviceCluster(t, counterUnits)
	at := map[string]string{"web": "10.77.0.63:8000", "mta": "10.77.0.63:2500"}
	on(t, s.Alpha, "systemctl start web mta")
	s.Do(t, "adopt", "web", "--unit", "web", "--host", "alpha", "--address", "10.77.0.63/24")
	s.Do(t, "adopt", "mta", "--unit", "mta", "--host", "alpha")
	s.Do(t, "label", "service", "web", "mta", api.SetLabel+"=site")
	for i, c := range []struct{ live, cold string }{{"web", "mta"}, {"mta", "web"}} {
		t.Logf("%s cannot be dumped, and web has the address", c.cold)
		from, to := s.Workers[i], s.Workers[1-i]
		for _, m := range s.Workers {
			on(t, m, "rm -f /tmp/ring-*; touch /tmp/ring-"+c.cold)
		}
		s.Do(t, "restart", "set/site")
		kept := fixture.Dial(t, s.Client, at[c.live])
		nextCountIs(t, kept, 1)
		nextCountIs(t, fixture.Dial(t, s.Client, at[c.cold]), 1)
		s.Refuses(t, errs.Refused, []string{"io_uring"}, "migrate", "site", "--to", to.Name)
		plan := fmt.Sprintf("restarted: %s; moved live: %s", c.cold, c.live)
		foresees(t, s, plan, "doctor", "site", "--to", to.Name)
		foresees(t, s, plan, "migrate", c.live, "--to", to.Name, "--dry-run")

		on(t, to, "touch /tmp/broken-"+c.cold)
		goesBack(t, s, "site", to.Name)
		awaitSetOn(t, s, from.Name, "web", "mta")
		nextCountIs(t, kept, 2)
		nextCountIs(t, fixture.Dial(t, s.Client, at[c.cold]), 1)
		provesAll(t, s, "web", "mta")

		on(t, to, "rm /tmp/broken-"+c.cold)
		stop := keepsCounting(t, s, at[c.live], 3)
		s.Do(t, "drain", from.Name, "--to", to.Name, "--fallback", "cold")
		awaitSetOn(t, s, to.Name, "web", "mta")
		nextCountIs(t, kept, stop())
		nextCountIs(t, fixture.Dial(t, s.Client, at[c.cold]), 1)
		provesAll(t, s, "web", "mta")
		s.Do(t, "uncordon", from.Name)
	}
	for _, m := range s.Workers {
		soon(t, m, "! nft list tables | grep -e drover-set -e drover-gate -e drover-starting -e drover-fence -e CRIU")
	}
}

func TestALiveClientSeesTheRestartOfItsColdServer(t *testing.T) {
	const listens = `listen("local", ("127.0.0.1", 8001), family=AF_INET), listen("unix", "\0back")` + "\n"
	server := strings.Replace(member, "door = ", openRing+listens+"door = ", 1)
	s := serviceCluster(t, "cat > /srv/front.py <<'END'\n"+member+"END\ncat > /srv/back.py <<'END'\n"+server+`END
		for unit in front:7001 back:7002; do
			printf '[Service]\nExecStart=/usr/bin/python3 /srv/%s.py %s\n' ${unit%:*} ${unit#*:} > /etc/systemd/system/${unit%:*}.service
		done
		systemctl daemon-reload`)
	front, back := memberAt{t, s, "front", 7001}, memberAt{t, s, "back", 7002}
	on(t, s.Alpha, "systemctl start front back")
	for _, m := range []memberAt{front, back} {
		m.askOn(s.Alpha, "0")
		s.Do(t, "adopt", m.name, "--unit", m.name, "--host", "alpha")
	}
	s.LeaveClients(t, "front", "back")
	s.Do(t, "update", "back", "--fallback", "cold")
	connect := func() {
		t.Helper()
		front.does(`call("tcp", ("127.0.0.1", 8001), family=AF_INET), call("socket", "\0back")`)
		back.does(`accept("tcp", "local"), accept("socket", "unix"), send("tcp", b"last"), send("socket", b"words")`)
	}
	connect()

	t.Log("a stop that fails calls the move off, and the live member runs on")
	back.does(`(signal := __import__("signal")).signal(signal.SIGTERM, lambda *_: os._exit(1))`)
	if m, err := s.Migrate(t.Context(), nil, "front", "beta", "--with", "back", "--fallback", "cold"); m.Verdict != migration.Abort {
		t.Fatalf("the verdict is %q: %s: %v", m.Verdict, m.Reason, err)
	}
	awaitSetOn(t, s, "alpha", "front", "back")
	const readsAll, ended = `[reads(name) for name in ("tcp", "tcp", "socket", "socket")]`, "['last', 'EOF', 'words', 'EOF']"
	front.says(readsAll, ended)
	back.ask("0") // it listens again
	connect()

	s.Do(t, "drain", "alpha", "--to", "beta")
	awaitSetOn(t, s, "beta", "front", "back")
	front.says(readsAll, ended)
	connect()
	provesAll(t, s, "front", "back")
}

func TestAColdMemberStartsBesideItsLiveServer(t *testing.T) {
	s := serviceCluster(t, "useradd -r -u 777 shop\n"+strings.Replace(wholeSite, "def connect", openRing+"def connect", 1))
	members := []string{"cache", "shop", "web"}
	on(t, s.Alpha, "install -d -o shop /var/www/html/orders; systemctl start redis-server nginx shop")
	soon(t, s.Alpha, "grep -q ':1F40 00000000:0000 0A' /proc/net/tcp")
	s.Do(t, "adopt", "web", "--unit", "nginx", "--host", "alpha", "--address", "10.77.0.63/24", "--volume", "/var/www/html")
	s.Do(t, "adopt", "shop", "--unit", "shop", "--host", "alpha", "--volume", "/var/www/html/orders")
	s.Do(t, "adopt", "cache", "--unit", "redis-server", "--host", "alpha")
	s.Do(t, "label", "service", "cache", "shop", "web", api.SetLabel+"=site")
	const identity = "redis-cli info server | grep run_id"
	orders, redis, v := "", on(t, s.Alpha, identity), visit(t, s, "10.77.0.63:80")
	servesOn := func(host string) {
		t.Helper()
		awaitSetOn(t, s, host, members...)
		soon(t, s.Member(t, host), "grep -q ':1F40 00000000:0000 0A' /proc/net/tcp")
		fixture.Until(t, "the shop sells", func(context.Context) error { _, err := v.page("/buy"); return err })
		orders += fmt.Sprint(len(orders) + 1)
		if got, err := v.page("/orders/all"); string(got) != orders {
			t.Fatalf("the orders on %s are %q, want %s: %v", host, got, orders, err)
		}
		if on(t, s.Member(t, host), identity) != redis {
			t.Fatalf("redis was restarted on %s", host)
		}
	}
	servesOn("alpha")
	foresees(t, s, "restarted: shop; moved live: ", "doctor", "site", "--to", "beta")

	t.Log("all go back, although redis has run on the target")
	on(t, s.Beta, "touch /srv/broken")
	goesBack(t, s, "site", "beta")
	servesOn("alpha")
	provesAll(t, s, members...)

	t.Log("all go back if the target loses its power while the shop starts")
	on(t, s.Beta, "mv /srv/broken /srv/slow; sync")
	s.Do(t, "migrate", "site", "--to", "beta", "--fallback", "cold", "--detach")
	soon(t, s.Beta, "systemctl is-active shop && redis-cli ping")
	powerOff(t, s.Beta)
	powerOn(t, s.Beta)
	servesOn("alpha")
	on(t, s.Beta, "! pgrep -f '[r]edis-server|[n]ginx:|[s]hop.py'")

	t.Log("no client gets in until the shop has started, also across a crash of the target's worker")
	s.Do(t, "migrate", "site", "--to", "beta", "--fallback", "cold", "--detach")
	soon(t, s.Beta, "systemctl is-active shop && redis-cli ping")
	const isClosed = "nft list table inet drover-starting-web && nft list tables | grep drover-fence"
	on(t, s.Beta, isClosed+" && systemctl kill --kill-whom=main -s KILL drover-worker; systemctl restart drover-worker")
	on(t, s.Beta, isClosed+" && rm /srv/slow")
	servesOn("beta")

	t.Log("the set moves on")
	s.Do(t, "migrate", "site", "--to", "alpha", "--fallback", "cold")
	servesOn("alpha")
	provesAll(t, s, members...)
	soon(t, s.Alpha, "systemctl is-active redis-server && systemctl is-active nginx && systemctl is-active shop")
}

func TestAContainerAndAUnitMoveLiveAndCold(t *testing.T) {
	s := dockerCluster(t, "")
	on(t, s.Beta, counterUnits)
	on(t, s.Alpha, counterUnits+"\ntouch /tmp/ring-web; systemctl start web\n"+
		"ip address add 10.77.0.64/24 dev eth0; docker run -d --name db -p 6379:6379 small redis-server --protected-mode no --save ''")
	s.Do(t, "adopt", "web", "--unit", "web", "--host", "alpha", "--address", "10.77.0.63/24")
	s.Do(t, "adopt", "db", "--container", "docker:db", "--host", "alpha", "--address", "10.77.0.64/24")
	s.Do(t, "label", "service", "web", "db", api.SetLabel+"=site")
	db := tiedTree{t, fixture.Dial(t, s.Client, "10.77.0.64:6379")}
	db.says("INCR n", ":1")

	foresees(t, s, "restarted: web; moved live: db", "doctor", "site", "--to", "beta")
	on(t, s.Beta, "touch /tmp/broken-web")
	goesBack(t, s, "site", "beta")
	awaitSetOn(t, s, "alpha", "web", "db")
	db.says("INCR n", ":2")
	on(t, s.Beta, "rm /tmp/broken-web")
	s.Do(t, "migrate", "site", "--to", "beta", "--fallback", "cold")
	db.says("INCR n", ":3")
	provesAll(t, s, "web", "db")

	t.Log("a process that does not descend from the container's first keeps it from being dumped")
	web := fixture.Dial(t, s.Client, "10.77.0.63:8000")
	nextCountIs(t, web, 1)
	on(t, s.Beta, "docker exec -d db sleep inf")
	foresees(t, s, "restarted: db; moved live: web", "doctor", "site", "--to", "alpha")
	s.Do(t, "migrate", "site", "--to", "alpha", "--fallback", "cold")
	nextCountIs(t, web, 2)
	tiedTree{t, fixture.Dial(t, s.Client, "10.77.0.64:6379")}.says("INCR n", ":1")
	provesAll(t, s, "web", "db")
}
