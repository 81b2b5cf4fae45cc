package stock

import (
	"context"
	_ "embed"
	"strconv"
	"strings"
	"testing"
	"time"

	"drover/testenv/cluster"
	"drover/testenv/internal/fixture"
	"drover/testenv/rootfs"
)

const address = "10.77.0.50"

//go:embed testdata/use.py
var client string

// server is a server of Debian.
type server struct {
	name     string // its class in use.py
	unit     string
	packages string // its own, and those of its clients
	setup    string // a script for what a package leaves to its user
	forgets  bool   // it keeps its data only in memory
	needs    string // a unit of the host, which the doctor asks to start on the target
	beside   string // a unit that shares its files, and is adopted too
	advice   bool   // the doctor prints a command that pins its name
	cold     string // why it cannot move live
}

// life is a server in its cluster.
type life struct {
	*fixture.Cluster
	server
	owner  *cluster.Member
	rounds int // of stored data
}

func (s server) lives(t *testing.T) {
	l := &life{Cluster: fixture.New(t, cluster.Options{Systemd: true, With: []string{rootfs.Stock}}), server: s}
	l.owner = l.Alpha
	l.install(t)
	l.store(t)
	adopt := []string{"adopt", l.name, "--host", "alpha", "--unit", l.unit, "--address", address + "/24"}
	if l.beside != "" {
		adopt = append(adopt, "--label", "drover/set="+l.name)
		l.operate(t, "adopt", l.beside, "--host", "alpha", "--unit", l.beside, "--label", "drover/set="+l.name)
	}
	l.operate(t, adopt...)
	for name := range strings.FieldsSeq(l.name + " " + l.beside) {
		if l.cold != "" {
			l.operate(t, "update", name, "--fallback", "cold")
		}
	}
	if l.advice {
		l.followAdvice(t)
	}
	l.operate(t, "prepare", "beta")
	if l.needs != "" {
		fixture.Sh(t, l.Beta.Host, "systemctl start "+l.needs)
	}
	for _, to := range []*cluster.Member{l.Beta, l.Alpha} {
		l.move(t, to)
		l.works(t)
		l.store(t)
	}
	l.recover(t)
	l.works(t)
	l.operate(t, "restart", l.name)
	if l.forgets {
		l.rounds = 0
	}
	l.works(t)
}

func (l *life) install(t *testing.T) {
	fixture.Sh(t, l.Alpha.Host, "ip addr add "+address+"/24 dev eth0")
	for m, packages := range map[*cluster.Member]string{l.Alpha: l.packages, l.Beta: clientsIn(l.packages)} {
		_, err := m.Run(t.Context(), "sh", "-ec", "apt-get -q update; DEBIAN_FRONTEND=noninteractive apt-get -qy --no-install-recommends install "+packages)
		fixture.Check(t, err)
	}
	fixture.Sh(t, l.Alpha.Host, "set -e\n"+l.setup+"\nsystemctl enable --now "+l.unit)
}

// clientsIn returns the packages after the first.
func clientsIn(packages string) string {
	_, clients, _ := strings.Cut(packages, " ")
	return clients
}

func (l *life) followAdvice(t *testing.T) {
	a := l.Ask(t, "doctor", l.name, "--to", "beta")
	_, advice, isThere := strings.Cut(a.Out, "pin its present name")
	if !isThere {
		t.Fatalf("the doctor says %s", a)
	}
	fixture.Sh(t, l.Alpha.Host, strings.Split(advice, "`")[1])
}

func (l *life) move(t *testing.T, to *cluster.Member) {
	t.Helper()
	args := []string{"migrate", l.name, "--to", to.Name, "--policy", "must-move", "--downtime", "1m"} // also on a busy machine
	if l.cold != "" {
		args = append(args, "--fallback", "cold")
	}
	l.operate(t, args...)
	l.owner = to
}

func (l *life) recover(t *testing.T) {
	l.operate(t, "protect", l.name, "--every", "1h")
	stack := l.stack(t)
	fixture.Check(t, l.Alpha.Kill(t.Context()))
	l.AwaitSilent(t, "alpha")
	l.operate(t, "recover", l.name, "--off", "alpha", "--reason", "a power cut")
	l.owner = l.Beta
	l.awaitReady(t)
	if why := l.Workload(t, l.name).Recovery.Unrestorable; why != "" {
		t.Errorf("health has accepted a point that could not be restored: %s", why)
	}
	if l.cold == "" && l.stack(t) != stack {
		t.Error("it was started anew, and not restored")
	}
}

// stack returns the address at which the stack of its main process began. Each start draws another.
func (l *life) stack(t *testing.T) string {
	t.Helper()
	return fixture.Sh(t, l.owner.Host, "ps -o stackp= "+strconv.Itoa(l.Workload(t, l.name).Status.Pid))
}

func (l *life) store(t *testing.T) {
	t.Helper()
	l.awaitReady(t)
	l.rounds++
	l.use(t, "store")
}

// works reads the data, and uses other functions before and after a reload.
func (l *life) works(t *testing.T) {
	t.Helper()
	l.awaitReady(t)
	l.use(t, "read")
	l.use(t, "explore")
	if fixture.Sh(t, l.owner.Host, "systemctl show -P CanReload "+l.unit) == "yes" {
		fixture.Sh(t, l.owner.Host, "systemctl reload "+l.unit)
		l.awaitReady(t)
		l.use(t, "read")
	}
	if log := fixture.Sh(t, l.owner.Host, "journalctl -u "+l.unit); strings.Contains(log, "Scheduled restart job") {
		t.Fatalf("it has crashed on %s:\n%s", l.owner.Name, log)
	}
}

func (l *life) command(verb string) []string {
	return []string{"python3", "-c", client, l.name, verb, strconv.Itoa(l.rounds)}
}

func (l *life) awaitReady(t *testing.T) {
	t.Helper()
	fixture.Until(t, l.name+" answers on "+l.owner.Name, func(ctx context.Context) error {
		_, err := l.owner.Run(ctx, l.command("ready")...)
		return err
	})
}

func (l *life) use(t *testing.T, verb string) {
	t.Helper()
	if a := fixture.Try(t, l.owner.Host, l.command(verb)...); a.Code != 0 {
		t.Fatalf("%s on %s: %s\n%s", verb, l.owner.Name, a, fixture.Sh(t, l.owner.Host, "journalctl -n 30 -u "+l.unit))
	}
}

// operate runs a command that must succeed. It may take minutes, since apt installs whole servers.
func (l *life) operate(t *testing.T, args ...string) {
	t.Helper()
	began := time.Now()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	out, err := l.Drover(ctx, args...)
	t.Logf("drover %s, in %s:\n%s", strings.Join(args, " "), time.Since(began).Round(time.Second), out)
	fixture.Check(t, err)
}
