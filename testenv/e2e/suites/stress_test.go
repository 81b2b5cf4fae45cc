package suites

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/coordinator/api"
	"drover/internal/linux/proc"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
)

const (
	stressSuite = "stress-ng"
	// stressPercent is the share of one CPU that a stressor gets. A quota stops it at any instruction, and sends it no
	// signal that could end a lost wait.
	stressPercent = 5
	// stressWork is the CPU time that shows that a stressor does not hang.
	stressWork = 10 * time.Millisecond
)

// stressor returns the program that runs one stressor until it is stopped. args are its name and its options.
func stressor(name, args string, refusals ...string) program {
	words := strings.Fields(args)
	command := slices.Concat(
		[]string{"prlimit", "--stack=8388608", "--nofile=1024", "--core=0", "stress-ng", "--verify", "--timeout", "1h", "--" + words[0], "1"},
		words[1:])
	return program{suite: stressSuite, name: name, refusals: refusals, try: func(t *testing.T, r *run) (results, []results) {
		twin := startStressor(t, r.lane, name+"-twin", command)
		r.tree = startStressor(t, r.lane, name, command)
		r.disturb(t, func() { awaitWork(t, r.tree) })
		if r.protected { // taking a point costs the tree CPU time too
			r.lane.Do(t, "unprotect", r.tree.name)
			awaitWork(t, r.tree)
		}
		return stopStressor(t, twin), []results{stopStressor(t, r.tree)}
	}}
}

func startStressor(t *testing.T, l *lane, name string, command []string) *tree {
	t.Helper()
	var flags []string
	if !host.CanSlow() {
		flags = []string{"--limit", fmt.Sprint("cpu=", stressPercent/100.0)}
	}
	w := l.start(t, name, "nobody", flags, command...)
	awaitWork(t, w)
	return w
}

// awaitWork slows a stressor on its present host, and returns when it has worked there.
func awaitWork(t *testing.T, w *tree) {
	t.Helper()
	mustRun := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s has ended early (%v), and says:\n%s", w.name, err, w.Logs(t, w.name, 30))
		}
	}
	status := w.AwaitWorkload(t, w.name, "its host reports on "+w.name, func(now api.Workload) bool {
		return now.Status.End != nil || now.Status.Cgroup != ""
	}).Status
	if status.End != nil {
		mustRun(errors.New(string(status.State)))
	}
	cgroup := status.Cgroup
	used := func() time.Duration {
		t.Helper()
		stat, err := os.ReadFile(w.on.Path(cgroup + "/cpu.stat"))
		mustRun(err)
		var micros int64
		_, err = fmt.Sscanf(string(stat), "usage_usec %d", &micros)
		mustRun(err)
		return time.Duration(micros) * time.Microsecond
	}
	if host.CanSlow() {
		mustRun(w.on.Slow(cgroup, w.name, stressPercent))
	}
	before := used()
	hosttest.Eventually(t, w.name+" goes on working", func() bool { return used() > before+stressWork })
}

// stopStressor interrupts stress-ng, as ctrl-C does, and returns what it has found.
func stopStressor(t *testing.T, w *tree) results {
	t.Helper()
	cgroup := w.on.Path(w.status(t).Cgroup)
	slow := time.AfterFunc(30*time.Second, func() { t.Logf("%s does not end:\n%s", w.name, signalsIn(cgroup)) })
	defer slow.Stop()
	if strings.HasPrefix(w.name, "sigio") {
		stopReaderFirst(t, cgroup)
	}
	w.Do(t, "stop", w.name, "--signal", "INT", "--grace", "2m")
	exit := -1
	if code := w.status(t).ExitCode; code != nil {
		exit = *code
	}
	return stressResults(w.Logs(t, w.name, 0), exit)
}

// stopReaderFirst ends the sigio stressor through its reader. stress-ng 0.19 itself would end the writer first. A reader
// that is slow then takes SIGIO at the start of its handler of SIGALRM, and reads the end of the pipe for ever.
func stopReaderFirst(t *testing.T, cgroup string) {
	t.Helper()
	for _, pid := range proc.InCgroup(cgroup) {
		if proc.Status(pid).Value("Name") == "stress-ng-sigio" && len(proc.Children(pid)) > 0 {
			if err := unix.Kill(pid, unix.SIGALRM); err != nil {
				t.Fatal(err)
			}
		}
	}
	hosttest.Eventually(t, "stress-ng ends with its stressor", func() bool { return len(proc.InCgroup(cgroup)) == 0 })
}

// signalsIn describes the state, the signals and the system call of each process in a cgroup.
func signalsIn(cgroup string) string {
	var b strings.Builder
	for _, pid := range proc.InCgroup(cgroup) {
		status := proc.Status(pid)
		for _, key := range []string{"Name", "NSpid", "State", "SigPnd", "ShdPnd", "SigBlk", "SigIgn", "SigCgt", "voluntary_ctxt_switches"} {
			fmt.Fprintf(&b, "%s %s, ", key, status.Value(key))
		}
		call, _ := os.ReadFile(proc.Path(pid, "syscall")) // it may have ended
		fmt.Fprintf(&b, "in %s\n", bytes.TrimSpace(call))
	}
	return b.String()
}

var (
	stressPassed    = regexp.MustCompile(`(?s)\] passed: 1: .*\] successful run completed`)
	stressComplaint = regexp.MustCompile(`(?m)^stress-ng: (fail|error|warn): `)
)

// noCPUs is what stress-ng says under `drover run`, which leaves /sys empty.
var noCPUs = regexp.MustCompile(`(?m)^stress-ng: error: .* no CPUs found in /sys/.*\n`)

// stressResults reads the output of stress-ng. It only warns of a stressor that has ended early.
func stressResults(output string, exit int) results {
	output = noCPUs.ReplaceAllString(output, "")
	if exit != 0 || !stressPassed.MatchString(output) || stressComplaint.MatchString(output) {
		return results{"the stressor": {failed, fmt.Sprintf("exit code %d\n%s", exit, tail(output))}}
	}
	return results{"the stressor": {verdict: passed}}
}

func TestOnlyAQuietRunOfStressNGPasses(t *testing.T) {
	const end = "stress-ng: info:  [2] passed: 1: sigq (1)\nstress-ng: info:  [2] successful run completed in 9.01 secs\n"
	for _, c := range []struct {
		output string
		exit   int
		want   verdict
	}{
		{end, 0, passed},
		{end, 2, failed},
		{"", 0, failed},
		{"stress-ng: warn:  [3] sigq: WARNING: finished prematurely after just 2.00 secs\n" + end, 0, failed},
		{"stress-ng: fail:  [4] sigq: sigwaitinfo failed\n" + end, 0, failed},
		{strings.Replace(end, "passed: 1: sigq (1)", "passed: 0", 1), 0, failed},
	} {
		if got := stressResults(c.output, c.exit)["the stressor"].verdict; got != c.want {
			t.Errorf("exit code %d and %q: %s, want %s", c.exit, c.output, got, c.want)
		}
	}
}
