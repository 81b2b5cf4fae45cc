package programs

import (
	"encoding/json"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/testenv/built"
	"drover/testenv/cluster"
	"drover/testenv/internal/fixture"
	"drover/worker/move/rules"
)

// fickle serves two ports, and notes its starts. Files in /etc make it misbehave on one host: it leaves its second port
// closed, accepts nobody, or keeps a userfaultfd, which no dump can save.
const fickle = `import ctypes, os, platform, select, socket, sys
port = int(sys.argv[1])
print("start", file=open("/var/lib/fickle%d/starts" % port, "a"), flush=True)
listeners, fault = [socket.create_server(("", port))], None
while True:
    if len(listeners) == 1 and not os.path.exists("/etc/one-port"):
        listeners.append(socket.create_server(("", port + 1)))
    if fault is None and os.path.exists("/etc/no-dump%d" % port):
        fault = ctypes.CDLL(None).syscall(323 if platform.machine() == "x86_64" else 282, 1)
        os.remove("/etc/no-dump%d" % port)
    for l in select.select([] if os.path.exists("/etc/deaf") else listeners, [], [], 0.05)[0]:
        l.accept()[0].close()
        print("client", file=open("/var/lib/fickle%d/clients" % port, "a"), flush=True)
`

// haltingCluster is unitCluster with workers for fixture.Halt.
func haltingCluster(t *testing.T) *fixture.Cluster {
	t.Helper()
	program, err := built.Program(t.Context(), built.Drover, "halts")
	fixture.Check(t, err)
	return newClusterOf(t, cluster.Options{Systemd: true, Drover: program})
}

// adoptFickle starts fickle on alpha, at a port and the next one, and adopts it as ficklePORT.
func adoptFickle(t *testing.T, s *fixture.Cluster, port string, flags ...string) {
	t.Helper()
	name := "fickle" + port
	unit := "[Service]\nExecStart=python3 /srv/fickle.py " + port + "\nStateDirectory=" + name + "\n"
	for _, m := range s.Workers {
		on(t, m, "cat > /srv/fickle.py <<'END'\n"+fickle+"END")
		on(t, m, "cat > /etc/systemd/system/"+name+".service <<'END'\n"+unit+"END\nsystemctl daemon-reload")
	}
	on(t, s.Alpha, "systemctl start "+name)
	soon(t, s.Alpha, "ss -Hltn | grep -q :$(("+port+" + 1))")
	s.Do(t, append([]string{"adopt", name, "--unit", name, "--host", "alpha", "--volume", "/var/lib/" + name}, flags...)...)
	s.LeaveClients(t, name)
}

// migrateWhile runs drover migrate, and calls meanwhile where a host has halted.
func migrateWhile(t *testing.T, s *fixture.Cluster, reached func() func(), meanwhile func(), args ...string) (api.Migration, fixture.Answer) {
	t.Helper()
	m := fixture.Decode[api.Migration](t, s, append([]string{"migrate", "--detach"}, args...)...)
	letGo := reached()
	meanwhile()
	letGo()
	a := s.Ask(t, "watch", string(m.ID), "--json")
	return lastMigrationIn(t, a), a
}

// lastMigrationIn returns the last of the migrations that a command has printed.
func lastMigrationIn(t *testing.T, a fixture.Answer) (last api.Migration) {
	t.Helper()
	for d := json.NewDecoder(strings.NewReader(a.Out)); d.More(); {
		last = api.Migration{}
		if err := d.Decode(&last); err != nil {
			t.Fatalf("%v: %s", err, a)
		}
	}
	return last
}

func TestAMoveWhoseDumpOrRestoreFailsFallsBackToACold(t *testing.T) {
	s := haltingCluster(t)
	adoptFickle(t, s, "7000")
	adoptFickle(t, s, "7010")

	// One member of a set becomes unfit after the doctor's GO. The other one keeps its memory.
	m, a := migrateWhile(t, s, fixture.Halt(t, s.Alpha, migration.Source, rules.Copy), func() {
		on(t, s.Alpha, "touch /etc/no-dump7010")
		soon(t, s.Alpha, "test ! -e /etc/no-dump7010")
	}, "fickle7000", "--with", "fickle7010", "--to", "beta", "--fallback", "cold")
	if a.Code != 0 || m.Phase != migration.Done || m.Repeats == "" || m.Options.IsCold() {
		t.Fatalf("the set's move has ended as %s, with exit code %d: %s", m.Phase, a.Code, a.Complaint)
	}
	if starts := on(t, s.Beta, "cat /var/lib/fickle7000/starts | wc -l; cat /var/lib/fickle7010/starts | wc -l"); starts != "1\n2" {
		t.Errorf("the members have started %q times, want once and twice", starts)
	}

	// The target cannot restore what has arrived.
	m, a = migrateWhile(t, s, fixture.Halt(t, s.Alpha, migration.Target, rules.Restore), func() {
		on(t, s.Alpha, "truncate -s 3 /run/drover/images/fickle7000/files.img")
	}, "fickle7000", "--alone", "--to", "alpha", "--fallback", "cold")
	if a.Code != 0 || m.Phase != migration.Done || m.Repeats == "" || !m.Options.IsCold() {
		t.Fatalf("the move has ended as %s, with exit code %d: %s", m.Phase, a.Code, a.Complaint)
	}
}

func TestWhatDoesNotWorkAfterAMoveOrARecoveryIsReportedUntilItIsMended(t *testing.T) {
	s := haltingCluster(t)
	const name, address = "fickle7000", "10.77.0.64"
	put(t, s, "/etc/systemd/system/tidy.service", "[Service]\nType=oneshot\nExecStart=true\n")
	put(t, s, "/etc/systemd/system/tidy.timer", "[Timer]\nOnCalendar=yearly\n")
	on(t, s.Alpha, "systemctl daemon-reload; systemctl start tidy.timer")
	adoptFickle(t, s, "7000", "--address", address+"/24", "--job", "tidy.timer")
	reports := func(a fixture.Answer, words string) {
		t.Helper()
		if !a.Is(errs.Failed) || !strings.Contains(a.Complaint, words) || !strings.Contains(a.Out, `"faults"`) {
			t.Fatalf("want a fault with %q: %s", words, a)
		}
		if p := s.AwaitProblem(t, reason.ArrivalFaulty, ""); !strings.Contains(p.Text, words) {
			t.Errorf("health says %q", p.Text)
		}
	}

	// A sound move reports nothing, and its check is no client.
	if m := s.Move(t, name, "beta"); len(m.Faults) > 0 {
		t.Errorf("it has the faults %+v", m.Faults)
	}
	on(t, s.Beta, "test ! -e /var/lib/fickle7000/clients")

	on(t, s.Alpha, "touch /etc/one-port")
	reports(s.Ask(t, "migrate", name, "--to", "alpha", "--mode", "cold", "--json"), "no longer listens on TCP port 7001")
	on(t, s.Alpha, "rm /etc/one-port")
	s.AwaitNoProblem(t, reason.ArrivalFaulty, "")

	on(t, s.Beta, "touch /etc/deaf")
	_, a := migrateWhile(t, s, fixture.Halt(t, s.Beta, migration.Target, rules.WriteConfirm), func() {
		fixture.Dial(t, s.Client, address+":7000")
	}, name, "--to", "beta")
	reports(a, "does not accept the clients that wait at TCP port 7000")
	on(t, s.Beta, "rm /etc/deaf")
	s.AwaitNoProblem(t, reason.ArrivalFaulty, "")

	on(t, s.Alpha, `mkdir -p /run/systemd/system/tidy.timer.d; cd /run/systemd/system/tidy.timer.d
		printf '[Unit]\nConditionPathExists=/nowhere\n' > never.conf; systemctl daemon-reload`)
	reports(s.Ask(t, "migrate", name, "--to", "alpha", "--json"), "jobs are off: tidy.timer")
	s.Do(t, "continue", name)
	s.AwaitNoProblem(t, reason.ArrivalFaulty, "")

	s.Do(t, "protect", name)
	on(t, s.Beta, "touch /etc/one-port")
	powerOff(t, s.Alpha)
	s.AwaitSilent(t, "alpha")
	reports(s.Ask(t, "recover", name, "--off", "alpha", "--reason", "a test", "--files-only", "--json"), "no longer listens on TCP port 7001")
}
