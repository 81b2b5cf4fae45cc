package programs

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/internal/fixture"
)

var (
	//go:embed testdata/stateful.py
	statefulProgram string
	//go:embed testdata/unmovable.py
	unmovableProgram string
)

// statefulTasks is how many threads and forks statefulProgram has.
const statefulTasks = 33

// stateful is a running statefulProgram.
type stateful struct {
	*fixture.Cluster
	name, bell string
	rung       int
	first      []string // what its tasks have said before any dump
}

func runStateful(t *testing.T, s *fixture.Cluster, name string) *stateful {
	t.Helper()
	dir := host.Disk + "/" + name
	p := &stateful{Cluster: s, name: name, bell: dir + "/bell"}
	on(t, s.Alpha, "mkdir "+dir+"; touch "+p.bell)
	s.Do(t, "run", name, "--host", "alpha", "--volume", dir+":"+dir, "--", "python3", "-c", statefulProgram, p.bell, name)
	t.Cleanup(func() { s.Ask(t, "rm", "--force", name) })
	p.first = p.ask(t, s.Alpha)
	return p
}

// ask returns the state of each task, as the kernel tells it to that task.
func (p *stateful) ask(t *testing.T, at *cluster.Member) (answers []string) {
	t.Helper()
	p.rung++
	on(t, at, fmt.Sprint("truncate -s ", p.rung, " ", p.bell))
	fixture.Await(t, p.Cluster, "all its tasks have answered", fixture.LogsOf(p.name, 0), func(said string) bool {
		if strings.Contains(said, "Traceback") {
			t.Fatal(said)
		}
		answers = nil
		for line := range strings.Lines(said) {
			if answer, is := strings.CutPrefix(line, fmt.Sprint(p.rung, " ")); is {
				answers = append(answers, answer)
			}
		}
		return len(answers) == statefulTasks
	})
	slices.Sort(answers)
	return answers
}

func (p *stateful) isUnchanged(t *testing.T, at *cluster.Member, after string) {
	t.Helper()
	if diff := cmp.Diff(p.first, p.ask(t, at)); diff != "" {
		t.Fatalf("after %s its state differs:\n%s", after, diff)
	}
}

func TestStateThatCRIULeavesOutIsCarried(t *testing.T) {
	s := newCluster(t)
	p := runStateful(t, s, "stateful")
	t.Log(strings.Join(p.first[:3], ""))
	for _, to := range []*cluster.Member{s.Beta, s.Alpha} {
		progress := s.Move(t, p.name, to.Name).Progress
		if progress.CarriedThreads == 0 || progress.CarriedProcesses == 0 || progress.CRIUTasks < 4 {
			t.Errorf("want threads and forks of both kinds: drover has dumped %d and %d, and CRIU %d: %s",
				progress.CarriedThreads, progress.CarriedProcesses, progress.CRIUTasks, progress.CRIUReason)
		}
		p.isUnchanged(t, to, "a move to "+to.Name)
	}

	s.Do(t, "checkpoint", p.name, "--dir", "/var/tmp/saved", "--final-state", "dead")
	s.AwaitState(t, p.name, workload.Exited)
	s.Do(t, "restore", p.name, "--host", "alpha", "--dir", "/var/tmp/saved")
	p.isUnchanged(t, s.Alpha, "a checkpoint and its restore")

	s.Do(t, "protect", p.name, "--every", "1h")
	p.isUnchanged(t, s.Alpha, "a restore point")
	s.Do(t, "stop", p.name, "--signal", "KILL")
	s.AwaitState(t, p.name, workload.Exited)
	s.Do(t, "recover", p.name)
	p.isUnchanged(t, s.Beta, "a recovery")

	t.Run("with MCL_FUTURE", func(t *testing.T) { // CRIU then dumps all tasks and their memory
		p := runStateful(t, s, "locked")
		s.Move(t, p.name, "beta")
		p.isUnchanged(t, s.Beta, "a move")
	})
	t.Run("with one ban on writable code for all, and a zombie", func(t *testing.T) {
		runUntilReady(t, s, "banned", "--no-init", "--", "python3", "-c", bannedWithZombie)
		s.Move(t, "banned", "beta")
		on(t, s.Beta, fmt.Sprint("kill -USR1 ", s.Workload(t, "banned").Status.Pid))
		fixture.Await(t, s, "it has the ban", fixture.LogsOf("banned", 0), func(said string) bool { return strings.Contains(said, "mdwe 1") })
	})
}

const bannedWithZombie = `import ctypes, os, signal
prctl = lambda *args: ctypes.CDLL(None).prctl(*map(ctypes.c_long, args))
prctl(65, 1, 0, 0, 0)
os.waitid(os.P_PID, os.fork() or os._exit(0), os.WEXITED | os.WNOWAIT)
signal.signal(signal.SIGUSR1, lambda *_: print("mdwe", prctl(66, 0, 0, 0, 0), flush=True))
print("ready", flush=True)
while True: signal.pause()
`

func TestStateThatCRIULeavesOutIsRefused(t *testing.T) {
	s := newCluster(t)
	type refusal struct{ kind, words string }
	refusals := []refusal{
		{"landlock", "Landlock"},
		{"session-key", "keyring"},
		{"process-key", "keyring"},
		{"thread-key", "keyring"},
		{"dispatch", "syscall user dispatch"},
		{"ldt", "LDT"},
		{"network", "other namespaces"},
		{"pids", "pid namespace"},
		{"descriptors", "descriptors"},
		{"sealed", "seal"},
		{"stat", "/task/"},
		{"opener", "root's rights"},
	}
	features := strings.Fields(on(t, s.Alpha, "cat /proc/cpuinfo"))
	for feature, r := range map[string]refusal{"cpuid_fault": {"cpuid", "CPUID"}, "ospke": {"denied", "protection key"}} {
		if slices.Contains(features, feature) { // on other processors no program can have that state
			refusals = append(refusals, r)
		}
	}
	for _, c := range refusals {
		t.Run(c.kind, func(t *testing.T) {
			t.Parallel() // the doctor watches each state for seconds
			runUntilReady(t, s, c.kind, "--", "python3", "-c", unmovableProgram, c.kind)
			pid := s.Workload(t, c.kind).Status.Pid
			if a := s.Ask(t, "doctor", c.kind, "--to", "beta"); !a.Is(errs.Refused) || !strings.Contains(a.Out, c.words) {
				t.Errorf("the doctor does not refuse it for %q: %s", c.words, a)
			}
			s.Refuses(t, errs.Refused, []string{c.words}, "checkpoint", c.kind, "--dir", "/var/tmp/"+c.kind) // which asks no doctor
			if now := s.Workload(t, c.kind).Status; now.State != workload.Running || now.Pid != pid {
				t.Fatalf("after the refusal it is %s, with the pid %d instead of %d", now.State, now.Pid, pid)
			}
			if c.kind == "landlock" {
				s.Move(t, c.kind, "beta", "--fallback", "cold")
			}
		})
	}
}

// fetcher answers with what it has fetched from itself. For fetch() it compiles WebAssembly, whose code has a protection key.
const fetcher = `require('http').createServer((question, answer) => {
	answer.setHeader('connection', 'close')
	if (question.url == '/inner') return answer.end('fetched by ' + born)
	fetch('http://127.0.0.1:7000/inner').then(inner => inner.text()).then(text => answer.end(text))
}).listen(7000, () => console.log('ready', born))
const born = Date.now()`

// Node.js guards its code with a protection key, if the processor has them.
func TestNodeKeepsItsProtectionKeys(t *testing.T) {
	s := newCluster(t)
	for i, after := range []string{"move", "recovery"} {
		t.Run("after a "+after, func(t *testing.T) {
			address := fmt.Sprint("10.77.0.", 65+i)
			runUntilReady(t, s, after, "--address", address+"/24", "--", "node", "-e", fetcher)
			born := strings.Fields(output(t, s, after))[1]
			if after == "move" {
				s.Move(t, after, "beta")
			} else {
				s.Do(t, "protect", after, "--every", "1h")
				s.Do(t, "stop", after, "--signal", "KILL")
				s.AwaitState(t, after, workload.Exited)
				s.Do(t, "recover", after)
			}
			fetches := func() {
				t.Helper()
				if said := fixture.Sh(t, s.Client, `python3 -c "import urllib.request as u; print(u.urlopen('http://`+address+`:7000/', timeout=60).read().decode())"`); said != "fetched by "+born {
					t.Fatalf("it answers %q, and has logged:\n%s", said, output(t, s, after))
				}
			}
			fetches()
			s.Move(t, after, "alpha") // now it has code with that key
			fetches()
		})
	}
}
