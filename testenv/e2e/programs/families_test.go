package programs

import (
	"flag"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/engine/tasks"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/clients"
	"drover/testenv/internal/fixture"
)

var familyMoves = flag.Int("family-moves", 2, "how often a program with many threads and forks moves while it runs; even")

// family is a running clients.Family.
type family struct {
	*fixture.Cluster
	rung int
}

const familyDir = host.Disk + "/family"

func runFamily(t *testing.T, s *fixture.Cluster) *family {
	t.Helper()
	on(t, s.Alpha, "mkdir -p "+familyDir)
	s.Do(t, "run", "family", "--host", "alpha", "--address", "10.77.0.62/24", "--volume", familyDir+":"+familyDir, "--", "python3", "-c", clients.Family, familyDir+"/bell")
	t.Cleanup(func() {
		s.Ask(t, "rm", "--force", "family")
		for _, m := range s.Workers {
			on(t, m, "rm -rf "+familyDir+"*")
		}
	})
	f := &family{Cluster: s}
	f.awaitAnswer(t)
	return f
}

func (f *family) awaitAnswer(t *testing.T) {
	t.Helper()
	fixture.Await(t, f.Cluster, "all its tasks have checked themselves", fixture.LogsOf("family", 0), func(said string) bool {
		if strings.Contains(said, "wrong") || strings.Contains(said, "Traceback") {
			t.Fatal(said)
		}
		return strings.Contains(said, fmt.Sprintln("fine", f.rung))
	})
}

// isFine has each task check itself.
func (f *family) isFine(t *testing.T, at *cluster.Member) {
	t.Helper()
	f.rung++
	on(t, at, "echo >> "+familyDir+"/bell")
	f.awaitAnswer(t)
}

// clonedOn returns how many tasks the restore of a workload has cloned, or "" if it has not tried.
func clonedOn(t *testing.T, at *cluster.Member, name string) string {
	t.Helper()
	return on(t, at, `sed -n 's/.* cloned=//p' /run/drover/keepers/`+name+"/log")
}

// wasCloned fails the test unless a move has carried the plain tasks. A fork whose connection has data stays with CRIU.
func wasCloned(t *testing.T, m api.Migration, to *cluster.Member, cloned bool) {
	t.Helper()
	p := m.Progress
	said := clonedOn(t, to, "family")
	t.Logf("%s has paused for %s, carried %d threads and %d forks, and cloned %q", m.ID, m.Blackout, p.CarriedThreads, p.CarriedProcesses, said)
	if p.CarriedThreads != clients.FamilyThreads || p.CarriedProcesses > clients.FamilyForks || p.CarriedProcesses < clients.FamilyForks-2 {
		t.Errorf("want %d threads and %d forks", clients.FamilyThreads, clients.FamilyForks)
	}
	if p.CRIUTasks+p.CarriedProcesses != clients.FamilyForks+5 || !strings.Contains(p.CRIUReason, "1 with a file lock") { // the init, the parent and three others
		t.Errorf("CRIU is said to have dumped %d tasks: %s", p.CRIUTasks, p.CRIUReason)
	}
	if want := map[bool]string{true: fmt.Sprint(p.CarriedThreads + p.CarriedProcesses + 1)}[cloned]; said != want { // and the thread with a signal
		t.Errorf("%s has cloned %q tasks, want %q", to.Name, said, want)
	}
}

func TestPlainThreadsAndForksAreLikeTheirSources(t *testing.T) {
	s := newClusterOf(t, cluster.Options{Workers: []string{"alpha", "beta", "gamma"}})
	gamma := s.Member(t, "gamma")
	gamma.Under = []string{"env", "DROVER_MOVE_TASKS=criu"}
	fixture.Check(t, gamma.Restart(t.Context()))
	s.AwaitUp(t, "gamma")
	f := runFamily(t, s)
	movesStopped := func(from, to *cluster.Member) api.Migration {
		m := s.Move(t, "family", to.Name, "--source-final-state", "stopped", "--final-state", "stopped")
		alike(t, "moved to "+to.Name, factsOf(t, from, "family"), factsOf(t, to, "family"))
		s.Do(t, "rm", "family", "--host", from.Name)
		s.Do(t, "continue", "family")
		f.isFine(t, to)
		return m
	}
	wasCloned(t, movesStopped(s.Alpha, s.Beta), s.Beta, true)
	wasCloned(t, movesStopped(s.Beta, gamma), gamma, false)
	if m := movesStopped(gamma, s.Alpha); m.Progress.CarriedThreads+m.Progress.CarriedProcesses != 0 {
		t.Errorf("gamma has carried tasks against its setting: %+v", m.Progress)
	} else if !strings.Contains(m.Progress.CRIUReason, "move_tasks") {
		t.Errorf("the reason %q does not name gamma's setting", m.Progress.CRIUReason)
	}
	for i := range *familyMoves {
		to := s.Workers[1-i%2]
		wasCloned(t, s.Move(t, "family", to.Name), to, true)
		f.isFine(t, to)
	}
	hosttest.Eventually(t, "no task is left on beta", func() bool { return on(t, s.Beta, "pgrep -cf 'Has many [t]hreads' || true") == "0" })
	s.AwaitState(t, "family", workload.Running)
	t.Run("odd forks", func(t *testing.T) { oddForksStayWithCRIU(t, s) })
}

// oddForks has as many plain forks as its argument says. Its other forks look plain, but cannot be hidden or cloned.
const oddForks = `import os, signal, sys
ready, tell = os.pipe()
def fork(prepare=lambda: None):
    if pid := os.fork(): return os.read(ready, 1) and pid
    prepare(), os.write(tell, b"+"), idle()
def idle():
    while True: signal.pause()
def orphan_in_session():
    os.setsid()
    if os.fork() == 0: os._exit(0) if os.fork() else idle()
    os.wait()
def expired_timer():
    signal.signal(signal.SIGALRM, signal.SIG_IGN), signal.setitimer(signal.ITIMER_REAL, 1e-6, 80000)
    while signal.getitimer(signal.ITIMER_REAL)[0]: pass
def zombie_with_sibling():
    os.fork() or idle()
    os.waitid(os.P_PID, os.fork() or os._exit(7), os.WEXITED | os.WNOWAIT)
for _ in range(int(sys.argv[1])): fork()
fork(orphan_in_session), fork(expired_timer), fork(zombie_with_sibling), os.pidfd_open(fork())
print("ready", flush=True)
idle()
`

func oddForksStayWithCRIU(t *testing.T, s *fixture.Cluster) {
	runUntilReady(t, s, "odd", "--", "python3", "-c", oddForks, fmt.Sprint(tasks.Least))
	p := s.Move(t, "odd", "beta").Progress
	if cloned, _ := strconv.Atoi(clonedOn(t, s.Beta, "odd")); p.CarriedProcesses != tasks.Least || cloned == 0 { // a restore takes each number of a pidfd for a pid
		t.Errorf("%d forks were hidden and %d cloned, want %d hidden; CRIU has dumped the others: %s", p.CarriedProcesses, cloned, tasks.Least, p.CRIUReason)
	}
}
