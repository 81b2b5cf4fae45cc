package programs

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/testenv/internal/fixture"
)

// wholeSite installs nginx, redis and an application that fails unless redis runs at its start and at its stop. It keeps
// a unix connection to redis, and a file open in a directory that nginx serves.
const wholeSite = `cat > /srv/shop.py <<'END'
import os, signal, socket, sys, time
def connect():
    s = socket.socket(socket.AF_UNIX)
    s.connect("/run/redis/redis.sock")
    return s
def ask(command):
    global redis
    try: redis.sendall(command)
    except OSError: (redis := connect()).sendall(command)
    return redis.recv(99)[1:].strip()
assert not os.path.exists("/srv/broken")
while os.path.exists("/srv/slow"): time.sleep(0.05)
signal.signal(signal.SIGTERM, lambda *_: sys.exit(ask(b"PING\r\n") != b"PONG"))
redis, orders, listener = connect(), open("/var/www/html/orders/all", "ab", 0), socket.create_server(("127.0.0.1", 8000))
while True:
    with listener.accept()[0] as c:
        if c.recv(4096):
            orders.write(n := ask(b"INCR orders\r\n"))
            c.sendall(b"HTTP/1.0 200 OK\r\n\r\n" + n)
END
printf '[Unit]\nAfter=redis-server.service\nRequires=redis-server.service\n[Service]\nUser=shop\nExecStart=/usr/bin/python3 /srv/shop.py\n' > /etc/systemd/system/shop.service
printf 'unixsocket /run/redis/redis.sock\nunixsocketperm 777\n' >> /etc/redis/redis.conf
echo 'server { listen 80; access_log off; root /var/www/html; location /buy { proxy_pass http://127.0.0.1:8000; } }' > /etc/nginx/sites-available/default
systemctl daemon-reload`

func TestASetMovesColdAndIsProtectedAsOneThing(t *testing.T) {
	const addUser = "useradd -r -u 777 shop"
	s := serviceCluster(t, wholeSite)
	members := []string{"cache", "shop", "side", "web"}
	on(t, s.Beta, addUser)
	on(t, s.Alpha, addUser+"; install -d -o shop /var/www/html/orders; systemctl start redis-server nginx shop")
	soon(t, s.Alpha, "grep -q ':1F40 00000000:0000 0A' /proc/net/tcp")
	s.Do(t, "adopt", "web", "--unit", "nginx", "--host", "alpha", "--address", "10.77.0.63/24", "--volume", "/var/www/html")
	s.Do(t, "adopt", "shop", "--unit", "shop", "--host", "alpha", "--volume", "/var/www/html/orders")
	s.Do(t, "adopt", "cache", "--unit", "redis-server", "--host", "alpha")
	s.Do(t, "run", "side", "--host", "alpha", "--address", "10.77.0.65/24", "--", "redis-server", "--save", "")
	s.Do(t, slices.Concat([]string{"label", "service"}, members, []string{api.SetLabel + "=site"})...)
	orders := ""
	servesOn := func(host string) {
		t.Helper()
		for _, name := range members {
			s.AwaitWorkload(t, name, name+" runs on "+host, func(w api.Workload) bool {
				return w.Owner == host && w.Migration == "" && w.Status.State == workload.Running
			})
		}
		v := visit(t, s, "10.77.0.63:80")
		defer v.leave()
		soon(t, s.Member(t, host), "grep -q ':1F40 00000000:0000 0A' /proc/net/tcp")
		fixture.Until(t, "the shop sells", func(context.Context) error { _, err := v.page("/buy"); return err })
		orders += fmt.Sprint(len(orders) + 1)
		if got, err := v.page("/orders/all"); string(got) != orders {
			t.Fatalf("the orders on %s are %q, want %s: %v", host, got, orders, err)
		}
	}
	servesOn("alpha")

	t.Log("if one member does not start, all go back")
	on(t, s.Beta, "touch /srv/broken")
	if m, err := s.Migrate(t.Context(), nil, "site", "beta", "--mode", "cold"); m.Verdict != migration.Reclaim {
		t.Fatalf("the verdict is %q: %s: %v", m.Verdict, m.Reason, err)
	}
	servesOn("alpha")

	t.Log("none serves until all have started, also across a crash of the target's worker")
	on(t, s.Beta, "mv /srv/broken /srv/slow")
	s.Do(t, "migrate", "site", "--to", "beta", "--mode", "cold", "--detach")
	soon(t, s.Beta, "systemctl is-active shop")
	on(t, s.Beta, "nft list table inet drover-starting-cache && ! systemctl is-active nginx")
	on(t, s.Beta, "systemctl kill --kill-whom=main -s KILL drover-worker; systemctl restart drover-worker; rm /srv/slow")
	servesOn("beta")
	if list := s.Do(t, "list", "moves"); strings.Count(list, strings.Join(members, ",")) != 2 {
		t.Errorf("two moves are listed as\n%s", list)
	}

	t.Log("points go only to a host that could run all members")
	on(t, s.Member(t, "gamma"), "useradd -r -u 777 other")
	s.Refuses(t, errs.Refused, []string{"user shop is 777", "where 777 is other"}, "protect", "web", "--to", "gamma")
	s.Do(t, "protect", "side", "--alone", "--every", "1h", "--detach")
	s.AwaitProblem(t, reason.SetUnprotected, "side")
	s.Do(t, "protect", "shop", "--auto", "--lease", "30s")
	s.AwaitNoProblem(t, reason.SetUnprotected, "side")
	t.Log(s.Do(t, "show", "site"))

	t.Log("the copies of a drill reach each other, and have their volume in common")
	t.Log(s.Do(t, "drill", "web", "--http", "80/buy", "--tcp", "10.77.0.65:6379", "--command", "grep -q 1234 /var/www/html/orders/all"))
	soon(t, s.Alpha, "! test -e /var/lib/drover/drills && ! grep drills /proc/mounts")

	t.Log("a failover brings back none while one cannot be restored, and then all")
	on(t, s.Alpha, "systemd-run --unit squatter python3 -m http.server -b 127.0.0.1 8000")
	powerOff(t, s.Beta)
	for _, name := range members {
		s.AwaitWorkload(t, name, "the recovery of "+name+" has failed", func(w api.Workload) bool { return w.Recovery != nil && w.Recovery.Failed })
	}
	on(t, s.Alpha, "systemctl stop squatter")
	servesOn("alpha")
	if s.Do(t, "unprotect", "cache"); s.Workload(t, "web").Protection == nil {
		t.Error("the end of one member's protection has ended another's")
	}
	s.Do(t, "unprotect", "set/site")
	for _, name := range members {
		if s.Workload(t, name).Protection != nil {
			t.Errorf("%s is still protected", name)
		}
	}

	t.Log("the recovered set moves on, and leaves its common volume as the host had it")
	on(t, s.Member(t, "gamma"), "userdel other")
	s.Do(t, "migrate", "site", "--to", "gamma", "--policy", "must-move", "--downtime", "10s")
	servesOn("gamma")
	soon(t, s.Alpha, "! grep 1234 /var/www/html/orders/all")
}
