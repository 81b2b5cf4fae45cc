package programs

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"drover/coordinator/api"
	"drover/engine/tasks"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/likeness"
	"drover/testenv/testseed"
)

var (
	stateSeeds = flag.Int("states", 2, "how many programs are compared with their copies: one has every kind of state, the others drawn ones")
	stateSeed  = flag.Uint64("state-seed", 0, "the seed of the first drawn one; 0 follows from "+testseed.SeedEnv)
)

// reset lists the differences that a move may make, each with words of its row in docs/moves.md.
var reset = []struct {
	difference *regexp.Regexp
	row        string
}{
	{regexp.MustCompile(` flags was "0[23]?300000" and is "0[23]?100000"`), "`O_DIRECTORY`"},
	{regexp.MustCompile(` is "rw.s /memfd:/dev/zero `), "name of anonymous shared memory"},
	{regexp.MustCompile(` option SOL_SOCKET (31|59) was `), "`SO_PEERCRED`"},
	{regexp.MustCompile(` option SOL_SOCKET 15 was "\." and is "01\."`), "`SO_REUSEPORT`"},
	{regexp.MustCompile(` (address|peer) was "&{@[0-9a-f]{5} `), "automatic name"},
	{regexp.MustCompile(`\(\[eventpoll\]\) poll was "0x0" and is "0x1"`), "edge-triggered"},
}

func TestWhatMayDifferIsInTheManual(t *testing.T) {
	page, err := os.ReadFile("../../../docs/moves.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range reset {
		if !regexp.MustCompile(`(?m)^\|[^|]*` + regexp.QuoteMeta(r.row) + `[^|]*\| reset \|`).Match(page) {
			t.Errorf("docs/moves.md does not say that %q is reset", r.row)
		}
	}
}

func TestACopyIsLikeItsSource(t *testing.T) {
	s := newCluster(t, "sundry")
	seeds, first := []uint64{0}, cmp.Or(*stateSeed, testseed.Rand(t).Uint64N(1e9)+1)
	for i := range uint64(max(0, *stateSeeds-1)) {
		seeds = append(seeds, first+i)
	}
	for _, seed := range testseed.Part(t, seeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			name := fmt.Sprint("sundry-", seed)
			runSundry(t, s, name, host.Disk+"/"+name, "-seed", fmt.Sprint(seed), "-forks", fmt.Sprint(tasks.Least))
			was, m := movesAlike(t, s, name, s.Alpha, s.Beta)
			p := m.Progress
			t.Logf("%d threads and %d forks were hidden; CRIU has dumped %s", p.CarriedThreads, p.CarriedProcesses, p.CRIUReason)
			if cloned, _ := strconv.Atoi(clonedOn(t, s.Beta, name)); p.CarriedProcesses != tasks.Least || cloned < tasks.Least {
				t.Errorf("%d tasks were cloned, want all %d forks hidden and cloned", cloned, tasks.Least)
			}
			if seed != 0 && seed%2 == 0 && p.CarriedThreads == 0 {
				t.Error("no thread was hidden")
			}

			s.Do(t, "checkpoint", name, "--dir", "/var/tmp/"+name, "--final-state", "dead")
			s.AwaitState(t, name, workload.Exited)
			s.Do(t, "restore", name, "--host", "beta", "--dir", "/var/tmp/"+name, "--final-state", "stopped")
			s.AwaitState(t, name, workload.Stopped)
			alike(t, "restored", was, factsOf(t, s.Beta, name))
		})
	}
}

// movesAlike moves a workload with both copies left stopped, and compares them. The workload then runs on the target.
// It returns the facts of the source, and the move.
func movesAlike(t *testing.T, s *fixture.Cluster, name string, from, to *cluster.Member) (likeness.Facts, api.Migration) {
	t.Helper()
	m := s.Move(t, name, to.Name, "--source-final-state", "stopped", "--final-state", "stopped")
	var was, is likeness.Facts
	// The copy's timers have stood still for the pause, so one may expire that much later than its original.
	hosttest.Eventually(t, "each alarm has reached both copies", func() bool {
		was, is = factsOf(t, from, name), factsOf(t, to, name)
		all := is.Since(was)
		return !slices.ContainsFunc(all, func(d likeness.Difference) bool { return isOfAlarm(d) && !inHandler(d, all) })
	})
	alike(t, "moved", was, is)
	s.Do(t, "rm", name, "--host", from.Name)
	s.Do(t, "continue", name)
	return was, m
}

// factsOf describes a workload's tree on a host, once all of it has stopped.
func factsOf(t *testing.T, on *cluster.Member, name string) likeness.Facts {
	t.Helper()
	var pids []int
	hosttest.Eventually(t, name+" has stopped on "+on.Name, func() bool {
		pids = slices.DeleteFunc(on.Processes(regexp.MustCompile(".")), func(pid int) bool {
			groups, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
			return !strings.Contains(string(groups), "/drover/"+name+"\n")
		})
		return len(pids) > 0 && !slices.ContainsFunc(pids, func(pid int) bool {
			status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
			return !strings.Contains(string(status), "State:\tT")
		})
	})
	facts, err := likeness.Of(pids, on.Pid())
	if err != nil {
		t.Fatal(err)
	}
	return facts
}

// Stopping a tree sends its parents SIGCHLD. One copy may have entered its handler, with that handler's mask, while the
// other was stopped first.
var (
	childStopped = regexp.MustCompile(` ShdPnd was "0{11}[01]0000" and is "0{11}[01]0000"`)
	signalState  = regexp.MustCompile(` (ShdPnd|SigBlk) was `)
)

var signalSets = regexp.MustCompile(`^(.* thread \d+) (ShdPnd|SigBlk) was "([0-9a-f]+)" and is "([0-9a-f]+)"$`)

// signalChange returns the signals that a set of a thread has gained and lost. It returns zeros for another difference.
func signalChange(d likeness.Difference) (thread, set string, gained, lost uint64) {
	m := signalSets.FindStringSubmatch(d.String())
	if m == nil {
		return "", "", 0, 0
	}
	was, _ := strconv.ParseUint(m[3], 16, 64)
	is, _ := strconv.ParseUint(m[4], 16, 64)
	return m[1], m[2], is &^ was, was &^ is
}

// isOfAlarm reports whether a set of signals differs only in SIGALRM.
func isOfAlarm(d likeness.Difference) bool {
	_, _, gained, lost := signalChange(d)
	return gained|lost == 1<<(syscall.SIGALRM-1)
}

// inHandler reports whether d shows a signal that is pending in one copy, while the other has entered its handler and
// blocks just that signal. A timer that expires while the copies are stopped does that.
func inHandler(d likeness.Difference, all []likeness.Difference) bool {
	thread, set, gained, lost := signalChange(d)
	return isOfAlarm(d) && slices.ContainsFunc(all, func(o likeness.Difference) bool {
		same, other, g, l := signalChange(o)
		return same == thread && other != set && g == lost && l == gained
	})
}

func alike(t *testing.T, how string, was, is likeness.Facts) {
	t.Helper()
	t.Logf("%s: %d facts", how, len(was))
	all := is.Since(was)
next:
	for _, d := range all {
		if process, _, ok := strings.Cut(d.String(), " thread "); ok && signalState.MatchString(d.String()) &&
			slices.ContainsFunc(all, func(d likeness.Difference) bool {
				return strings.HasPrefix(d.String(), process+" ") && childStopped.MatchString(d.String())
			}) {
			continue
		}
		if inHandler(d, all) {
			continue
		}
		for _, r := range reset {
			if r.difference.MatchString(d.String()) {
				continue next
			}
		}
		t.Errorf("%s: %s", how, d)
	}
}
