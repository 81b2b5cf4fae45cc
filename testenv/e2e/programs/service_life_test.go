package programs

import (
	"cmp"
	"flag"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/testseed"
)

var (
	lifeEvents = flag.Int("life-events", 0, "how many drawn events PostgreSQL lives through; 0 is each kind once, in a drawn order")
	lifeSeed   = flag.Uint64("life-seed", 0, "the seed that draws them; 0 is "+testseed.SeedEnv)
)

const (
	lifeUnit    = "postgresql@17-main"
	lifeAddress = "10.77.0.62"
	// lifeSetUp restarts Debian's unit after a crash, which it does not do as shipped.
	lifeSetUp = `pg_conftool 17 main set listen_addresses '*'
echo "host all all 10.77.0.0/24 trust" >> /etc/postgresql/17/main/pg_hba.conf
mkdir -p /etc/systemd/system/` + lifeUnit + `.service.d
printf '[Service]\nRestart=on-failure\n' > /etc/systemd/system/` + lifeUnit + `.service.d/restart.conf
systemctl daemon-reload`
)

// life is PostgreSQL as a protected unit, and what its client was promised.
type life struct {
	*fixture.Cluster
	t    *testing.T
	draw *rand.Rand
	rows int // were committed, and must be there
}

// TestADatabaseLivesThroughDrawnEvents gives drover no command but migrate and recover.
func TestADatabaseLivesThroughDrawnEvents(t *testing.T) {
	stream := crc32.ChecksumIEEE([]byte(os.Getenv(testseed.PartEnv))) // each part draws its own events
	draw := rand.New(rand.NewPCG(cmp.Or(*lifeSeed, testseed.Seed(t)), uint64(stream)))
	l := &life{Cluster: serviceCluster(t, lifeSetUp), t: t, draw: draw}
	l.begin()
	defer l.watchServers()()
	events := []struct {
		name string
		do   func(owner *cluster.Member, w api.Workload)
	}{
		{"restart", l.restart}, {"move", l.migrate}, {"crash", l.crash}, {"recovery", l.recover}, {"power cut", l.powerCut},
		{"shutdown", l.reboot}, {"reboot of another host", l.rebootOther},
	}
	l.draw.Shuffle(len(events), func(i, j int) { events[i], events[j] = events[j], events[i] })
	count := map[string]int{}
	for i := range max(*lifeEvents, len(events)) {
		e, w := events[i%len(events)], l.Workload(t, "db")
		if *lifeEvents > 0 {
			e = events[l.draw.IntN(len(events))]
		}
		t.Logf("%d: %s, on %s", i+1, e.name, w.Owner)
		e.do(l.Member(t, w.Owner), w)
		l.check()
		count[e.name]++
	}
	t.Logf("%v; %d rows, none lost", count, l.rows)
}

func (l *life) other(than *cluster.Member) *cluster.Member {
	return l.Workers[(slices.Index(l.Workers, than)+1+l.draw.IntN(len(l.Workers)-1))%len(l.Workers)]
}

func (l *life) sql(statement string) (string, error) {
	said, err := l.Client.Run(l.t.Context(), "timeout", "5", "/usr/lib/postgresql/17/bin/psql", "-XAtq", "-U", "postgres", "-h", lifeAddress, "-c", statement)
	return strings.TrimSpace(said), err
}

// begin adopts the unit and protects it.
func (l *life) begin() {
	t := l.t
	on(t, l.Alpha, "systemctl -q enable --now "+lifeUnit)
	l.Do(t, "adopt", "db", "--unit", lifeUnit, "--host", "alpha", "--address", lifeAddress+"/24")
	hosttest.Eventually(t, "it takes a table", func() bool { _, err := l.sql("create table if not exists t (n int)"); return err == nil })
	l.Do(t, "protect", "db", "--every", "2s")
}

// watchServers looks at all hosts until stop is called, and fails if two of them have a server that is not frozen.
func (l *life) watchServers() (stop func()) {
	var watching sync.WaitGroup
	done := make(chan struct{})
	watching.Go(func() {
		for wait.Sleep(l.t.Context(), 100*time.Millisecond) {
			select {
			case <-done:
				return
			default:
			}
			if hosts := l.servers(); len(hosts) > 1 && slices.Equal(hosts, l.servers()) { // one look is not of one instant
				l.t.Errorf("servers run on %v", hosts)
			}
		}
	})
	return func() { close(done); watching.Wait() }
}

// servers returns the hosts on which a PostgreSQL executes.
func (l *life) servers() (hosts []string) {
	for _, m := range l.Workers {
		if slices.ContainsFunc(m.Processes(postmaster), executes) {
			hosts = append(hosts, m.Name)
		}
	}
	return hosts
}

// check waits until the database serves and is protected, compares that with the hosts and with health, and adds a row.
func (l *life) check() {
	t, rows := l.t, ""
	hosttest.Eventually(t, "the database answers", func() (ok bool) {
		said, err := l.sql("select count(*) from t")
		rows = said
		return err == nil
	})
	if rows != strconv.Itoa(l.rows) {
		t.Fatalf("it has %s rows, and %d were committed", rows, l.rows)
	}
	awaitPoint(t, l.Cluster, "db")
	w := l.Workload(t, "db")
	fixture.Await(t, l.Cluster, "the owner's systemd alone has it, and health has no other news than a crash", (*client.Client).Health, func(health api.Health) bool {
		for _, p := range health.Checks {
			if p.Code != reason.WorkloadRestarted {
				return false
			}
		}
		return slices.Equal(l.servers(), []string{w.Owner}) && on(t, l.Member(t, w.Owner), "systemctl show -P MainPID "+lifeUnit) == strconv.Itoa(w.Status.Pid)
	})
	if _, err := l.sql(fmt.Sprintf("insert into t values (%d)", l.rows)); err != nil {
		t.Fatal(err)
	}
	l.rows++
}

func (l *life) restart(owner *cluster.Member, w api.Workload) {
	on(l.t, owner, "systemctl restart "+lifeUnit)
	awaitNext(l.t, l.Cluster, w, workload.Restarted)
}

func (l *life) crash(owner *cluster.Member, w api.Workload) {
	on(l.t, owner, "kill -KILL "+strconv.Itoa(w.Status.Pid))
	if awaitNext(l.t, l.Cluster, w, workload.Crashed); len(fixture.Problems(l.Health(l.t), reason.WorkloadRestarted, "db")) == 0 {
		l.t.Error("health says nothing of the crash")
	}
}

func (l *life) migrate(owner *cluster.Member, _ api.Workload) {
	l.Move(l.t, "db", l.other(owner).Name)
}

// awaitAlarm returns once health knows that the database does not run.
func (l *life) awaitAlarm() {
	fixture.Await(l.t, l.Cluster, "health has an error", (*client.Client).Health, func(h api.Health) bool {
		return slices.ContainsFunc(h.Checks, func(c api.Check) bool { return c.Severity == api.HealthError })
	})
}

func (l *life) powerCut(owner *cluster.Member, w api.Workload) {
	powerOff(l.t, owner)
	powerOn(l.t, owner)
	awaitNext(l.t, l.Cluster, w, workload.HostDown)
}

func (l *life) reboot(owner *cluster.Member, w api.Workload) {
	shutDown(l.t, owner)
	l.awaitAlarm()
	powerOn(l.t, owner)
	awaitNext(l.t, l.Cluster, w, workload.HostDown)
}

func (l *life) rebootOther(owner *cluster.Member, _ api.Workload) {
	other := l.other(owner)
	powerOff(l.t, other)
	powerOn(l.t, other)
}

// recover keeps the rows that a restore point has, which is all that is promised.
func (l *life) recover(owner *cluster.Member, _ api.Workload) {
	awaitPoint(l.t, l.Cluster, "db")
	powerOff(l.t, owner)
	l.awaitAlarm()
	l.Do(l.t, "recover", "db", "--off", owner.Name, "--reason", "power cut")
	powerOn(l.t, owner)
}

var postmaster = regexp.MustCompile(`^/usr/lib/postgresql/17/bin/postgres\b`)

// executes reports whether a process of this machine is neither frozen nor traced.
func executes(pid int) bool {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)) // it may have ended
	sleepsIn, _ := os.ReadFile(fmt.Sprintf("/proc/%d/wchan", pid))
	return strings.Contains(string(status), "TracerPid:\t0\n") && !strings.Contains(string(sleepsIn), "freez")
}
