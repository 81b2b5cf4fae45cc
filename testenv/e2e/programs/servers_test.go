package programs

import (
	"strings"
	"testing"

	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/internal/fixture"
)

// visitsUnit counts a visit in redis over a short connection: at its start, and for each line that says how to connect. No
// setting names the server.
const visitsUnit = `cat >/usr/local/bin/visits <<'END'
#!/usr/bin/python3
import socket
def visit(how):
    try:
        if how == "tcp": s = socket.create_connection(("localhost", 6000 + 379))
        else: s = socket.socket(socket.AF_UNIX); s.connect("/var/run/redis/" + "visits")
    except OSError as e: return e.strerror.encode()
    with s: s.send(b"INCR visits\r\n"); return s.recv(99)
visit("tcp")
door = socket.create_server(("127.0.0.1", 8070))
while True:
    with door.accept()[0] as c: c.send(visit(c.makefile().readline().strip()))
END
chmod +x /usr/local/bin/visits; echo 'unixsocket /run/redis/visits' >>/etc/redis/redis.conf
printf '[Service]\nExecStart=/usr/local/bin/visits\n[Unit]\nAfter=redis-server.service\n' >/etc/systemd/system/visits.service; systemctl daemon-reload; systemctl start redis-server
`

func TestAClientWhoseServerIsElsewhereReachesNoOtherOne(t *testing.T) {
	s := unitCluster(t)
	visit := func(m *cluster.Member, how, want string) {
		t.Helper()
		soon(t, m, "ss -Hltn sport 8070 | grep .")
		if got := strings.TrimSpace(on(t, m, `bash -c 'exec 3<>/dev/tcp/127.0.0.1/8070; echo `+how+` >&3; cat <&3'`)); got != want {
			t.Fatalf("a visit over %s on %s gets %q, not %q", how, m.Name, got, want)
		}
	}
	const refused, noVisits = "Connection refused", `test "$(redis-cli exists visits)" = 0`
	on(t, s.Beta, visitsUnit)
	on(t, s.Alpha, visitsUnit+"echo 20000 >/proc/sys/kernel/ns_last_pid; systemctl start visits")
	s.Do(t, "host", "keep", "beta", "redis-server")
	s.Do(t, "adopt", "visits", "--unit", "visits", "--host", "alpha")
	s.LeaveClients(t, "visits")

	t.Log("a server that is no service refuses the move")
	visit(s.Alpha, "unix", ":2")
	finds(t, doctorRefuses(t, s, "visits", "beta"), "NO-GO clients alpha", "redis-server.service at /var/run/redis/visits")

	t.Log("an idle client is tied to it once it is adopted, also after a restart of the worker")
	s.Do(t, "adopt", "redis", "--unit", "redis-server", "--host", "alpha")
	visit(s.Alpha, "tcp", ":3")
	fixture.Check(t, s.Alpha.Restart(t.Context()))
	s.AwaitUp(t, "alpha")
	s.Refuses(t, errs.Refused, []string{"visits talks to redis at", "/var/run/redis/visits", "127.0.0.1:6379"}, "migrate", "visits", "--to", "beta")

	t.Log("parted from it, the client does not write to the target's own, not even while it starts")
	s.Move(t, "visits", "beta", "--alone")
	visit(s.Beta, "tcp", refused)
	visit(s.Beta, "unix", refused)
	s.AwaitProblem(t, reason.ServerElsewhere, "beta")
	before := s.Workload(t, "visits")
	on(t, s.Beta, "systemctl restart visits")
	awaitNext(t, s, before, workload.Restarted)
	visit(s.Beta, "tcp", refused)
	on(t, s.Beta, noVisits)

	t.Log("nor after a boot")
	on(t, s.Beta, "systemctl -q enable redis-server; systemctl -q add-wants multi-user.target visits; sync")
	powerOff(t, s.Beta)
	powerOn(t, s.Beta)
	s.AwaitUp(t, "beta")
	visit(s.Beta, "unix", refused)
	soon(t, s.Beta, noVisits)

	t.Log("it goes on when its server has come")
	on(t, s.Beta, "systemctl stop redis-server")
	s.LeaveClients(t, "redis")
	s.Move(t, "redis", "beta")
	visit(s.Beta, "unix", ":4")
	s.AwaitNoProblem(t, reason.ServerElsewhere, "beta")

	t.Log("a client that stays reaches no successor of its server, unless that is accepted")
	s.Move(t, "redis", "alpha", "--alone")
	on(t, s.Beta, "systemd-run -q redis-server --save ''")
	soon(t, s.Beta, noVisits)
	visit(s.Beta, "tcp", refused)
	s.Do(t, "update", "visits", "--accept", "server:127.0.0.1:6379")
	visit(s.Beta, "tcp", ":1")

	t.Log("a recovery knows its servers too")
	s.Do(t, "protect", "visits", "--every", "1h", "--to", "alpha")
	powerOff(t, s.Beta)
	s.AwaitSilent(t, "beta")
	s.Do(t, "recover", "visits", "--off", "beta", "--reason", "a test has switched it off")
	on(t, s.Alpha, "grep /var/run/redis/visits /var/lib/drover/workloads/visits/servers.json")
}
