package programs

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/testenv/bench/sample"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/testseed"
)

var (
	zooNames  = flag.String("zoo", "", `programs that TestZoo moves, by hand, as units and in containers: "nginx,redis", or "all"; "" is three of them, by hand, once`)
	zooRounds = flag.Int("zoo-rounds", 3, "how often the programs of -zoo move there and back")
)

// TestZoo moves programs as Debian ships them, there and back again, while clients work on them: `make soak JOB=zoo`.
// No command has an option but those that say where: the host and the address.
func TestZoo(t *testing.T) {
	chosen, rounds := testseed.Part(t, chooseFromZoo(t, *zooNames)), *zooRounds
	if *zooNames == "" {
		moveZoo(t, chosen, byDrover, 1)
		return
	}
	var byHand, asUnits, crowded, inContainers, inDocker []string
	t.Cleanup(func() {
		const head = "| program | %s | what moves along | answers | stood still, ms | longest wait, ms |\n|---|---|---|---|---|---|\n%s\n\n"
		fmt.Printf(head, "started by `drover run … --`", strings.Join(byHand, "\n"))
		fmt.Printf(head, "its unit, and what the doctor has it set", strings.Join(asUnits, "\n"))
		fmt.Printf(head, "the same, onto taken pids and another libc", strings.Join(crowded, "\n"))
		fmt.Printf(head, "started by `podman run`", strings.Join(inContainers, "\n"))
		fmt.Printf(head, "started by `docker run`", strings.Join(inDocker, "\n"))
	})
	// Side by side: most of a move's time is its probation.
	t.Run("run", func(t *testing.T) { t.Parallel(); byHand = moveZoo(t, chosen, byDrover, rounds) })
	t.Run("unit", func(t *testing.T) { t.Parallel(); asUnits = moveZoo(t, chosen, asUnit, rounds) })
	t.Run("crowded", func(t *testing.T) { t.Parallel(); crowded = moveZoo(t, chosen, asCrowdedUnit, rounds) })
	t.Run("container", func(t *testing.T) { t.Parallel(); inContainers = moveZooInContainers(t, "podman", chosen, rounds) })
	t.Run("docker", func(t *testing.T) { t.Parallel(); inDocker = moveZooInContainers(t, "docker", chosen, rounds) })
	if i := slices.IndexFunc(chosen, func(p zooProgram) bool { return p.name == "redis" }); i >= 0 {
		t.Run("hardening", func(t *testing.T) { // before the others, and alone
			fmt.Println(strings.Join(moveZoo(t, []zooProgram{chosen[i], unhardened(chosen[i])}, asUnit, rounds), "\n"))
		})
	}
	if *zooNames == "all" {
		t.Run("kinds", func(t *testing.T) { t.Parallel(); moveContainerKinds(t) })
		for store, settings := range map[string]string{"overlay2": "", "containerd": containerdStore} {
			t.Run("docker-kinds-"+store, func(t *testing.T) { t.Parallel(); moveDockerKinds(t, settings) })
			t.Run("compose-"+store, func(t *testing.T) { t.Parallel(); moveComposeProject(t, settings, rounds) })
		}
	}
}

// unhardened returns redis with a unit that lacks all that confines it, and without the data of the other one.
func unhardened(p zooProgram) zooProgram {
	p.name += "-unhardened"
	p.configure = fmt.Sprintf(`grep -vE '^(Protect|Private|Restrict|SystemCall|(No)?ExecPaths|Read(Write|Only)|MemoryDeny|Lock|Capab|NoNewPriv|Alias)' \
		/usr/lib/systemd/system/%s.service > /etc/systemd/system/%s.service; systemctl daemon-reload`, p.unit, p.name)
	p.unit, p.prepare = p.name, "rm -r /var/lib/redis/*"
	return p
}

// zooWay is how a program runs.
type zooWay int

const (
	byDrover zooWay = iota
	asUnit
	asCrowdedUnit // before each move, strangers take its pids on the target, and libc is upgraded there
)

// moveZoo moves the programs one after the other in a cluster of their own, and returns a row of figures for each.
func moveZoo(t *testing.T, chosen []zooProgram, way zooWay, rounds int) (rows []string) {
	o := cluster.Options{Systemd: way != byDrover}
	if slices.ContainsFunc(chosen, func(p zooProgram) bool { return !p.short }) {
		o.With = zooExtras
	}
	s := newClusterOf(t, o)
	var earlier []string
	for i, p := range chosen {
		r := &zooRun{zooProgram: p, s: s, earlier: earlier, address: fmt.Sprint("10.77.0.", 100+i), asUnit: way != byDrover, crowded: way == asCrowdedUnit}
		figures := "FAILED | | | |"
		t.Run(p.name, func(t *testing.T) { figures = r.moves(t, rounds) })
		rows = append(rows, fmt.Sprintf("| %s | %s |", p.name, figures))
		earlier = slices.Concat(earlier, r.stays, r.found)
	}
	return rows
}

// chooseFromZoo returns the programs of these names.
func chooseFromZoo(t *testing.T, names string) (chosen []zooProgram) {
	t.Helper()
	for _, p := range zoo {
		if names == "all" || names == "" && p.short || slices.Contains(strings.Split(names, ","), p.name) {
			chosen = append(chosen, p)
		}
	}
	if known := len(strings.Split(names, ",")); names != "" && names != "all" && len(chosen) != known {
		t.Fatalf("-zoo %s: there is a name that is none of the zoo's programs", names)
	}
	return chosen
}

// zooRun is one program in one cluster.
type zooRun struct {
	zooProgram
	s       *fixture.Cluster
	address string
	asUnit  bool
	crowded bool
	found   []string // directories that have moved with it
	earlier []string // what the programs before it have left on alpha
}

// moves starts the program on alpha and moves it there and back so often. It returns what a row of figures says of that.
func (r *zooRun) moves(t *testing.T, rounds int) string {
	s := r.s
	for _, m := range s.Workers {
		on(t, m, r.configure)
	}
	on(t, s.Alpha, r.prepare)
	start := r.startByHand
	if r.asUnit {
		start = r.startUnit
	}
	how := start(t)
	if r.asUnit && r.logsIn {
		t.Run("a login is refused", r.switchOffLogind)
		hosttest.Eventually(t, "the login has ended", func() bool { return s.Ask(t, "doctor", r.name, "--to", "beta").Code == 0 })
	}
	load := startLoad(t, r.zooProgram, s, r.address)
	var frozen []time.Duration
	var confined []string
	if r.asUnit {
		confined = confinementOf(t, s.Alpha, r.unit)
	}
	var others []strangers
	for i := range 2 * rounds {
		to := s.Workers[(i+1)%2]
		if r.crowded {
			others = append(others, takePids(t, to, pidsOf(t, s, r.name)))
			upgrade(t, to, fmt.Sprint(r.name, i), upgraded)
		}
		frozen = append(frozen, r.move(t, s, to.Name).Blackout)
		load.goesOn(t)
		if r.asUnit {
			r.isUnitOf(t, to, s.Workers[i%2])
			isConfinedAs(t, to, r.unit, confined)
		}
	}
	answers, longest := load.end(t)
	r.found = s.Workload(t, r.name).Spec.Found()
	for _, dir := range r.takes {
		if !slices.Contains(r.found, dir) {
			t.Fatalf("%s has not moved with it, only %v", dir, r.found)
		}
	}
	if r.asUnit {
		r.obeysSystemctl(t)
		for _, o := range others {
			o.areUntouched(t)
		}
	} else {
		movesAlike(t, s, r.name, s.Alpha, s.Beta)
		s.Move(t, r.name, "alpha")
	}
	sample.Times(r.name, frozen...)
	return fmt.Sprintf("%s | %s | %d | %d to %d, median %d | %d", how, asCode(r.found), answers, slices.Min(frozen).Milliseconds(),
		slices.Max(frozen).Milliseconds(), slices.Sorted(slices.Values(frozen))[len(frozen)/2].Milliseconds(), longest.Milliseconds())
}

// startByHand has drover start the program, and returns its command.
func (r *zooRun) startByHand(t *testing.T) string {
	s := r.s
	s.Remember(t)
	s.Do(t, append([]string{"run", r.name, "--host", "alpha", "--address", r.address + "/24", "--"}, r.command...)...)
	t.Cleanup(func() { // after those of the clients
		if t.Failed() {
			t.Logf("%s says:\n%s", r.name, s.Ask(t, "logs", r.name, "--tail", "30").Out)
		}
		s.Ask(t, "rm", "--force", r.name)
		if !t.Failed() {
			s.NothingLeft(t, r.isOf)
		}
	})
	words := slices.Clone(r.command)
	for i, word := range words {
		if strings.ContainsAny(word, " ?") {
			words[i] = "'" + word + "'"
		}
	}
	return asCode([]string{strings.Join(words, " ")})
}

// asCode lists words for a table in Markdown.
func asCode(words []string) string {
	if len(words) == 0 {
		return ""
	}
	return "`" + strings.Join(words, "`, `") + "`"
}

// move migrates the program without an option. What the doctor calls GO must arrive.
func (p zooProgram) move(t *testing.T, s *fixture.Cluster, to string) (m api.Migration) {
	t.Helper()
	if a := s.Ask(t, "doctor", p.name, "--to", to); a.Code != 0 {
		t.Fatalf("it may not move to %s:\n%s%s", to, a.Out, a.Complaint)
	}
	m, err := s.Migrate(t.Context(), nil, p.name, to)
	if err != nil || m.Phase != migration.Done {
		t.Fatalf("the doctor said GO, and the move to %s ended as %s: %s, %v", to, cmp.Or(string(m.Phase), "nothing"), m.Reason, err)
	}
	return m
}

// load is clients that ask a program all the time.
type load struct {
	stop    chan struct{}
	halt    func() // closes stop
	clients sync.WaitGroup
	mu      sync.Mutex
	answers []int // of each client
	longest time.Duration
	err     error
}

// startLoad returns when every client has had an answer.
func startLoad(t *testing.T, p zooProgram, s *fixture.Cluster, address string) *load {
	t.Helper()
	l := &load{stop: make(chan struct{}), answers: make([]int, max(1, p.clients))}
	l.halt = sync.OnceFunc(func() { close(l.stop) })
	t.Cleanup(l.halt)
	for id := range l.answers {
		ask := p.connect(t, s, address, id)
		if err := ask(1); err != nil {
			t.Fatalf("client %d gets no first answer: %v", id, err)
		}
		l.answers[id] = 1
		l.clients.Go(func() { l.work(id, ask) })
	}
	return l
}

// work asks until the load ends or an answer is wrong.
func (l *load) work(id int, ask func(int) error) {
	for n := 2; ; n++ {
		select {
		case <-l.stop:
			return
		case <-time.After(time.Millisecond): // leaves the processors to others, too
		}
		began := time.Now()
		err := ask(n)
		l.mu.Lock()
		if err != nil {
			l.err = errors.Join(l.err, fmt.Errorf("client %d, question %d: %w", id, n, err))
			l.mu.Unlock()
			return
		}
		l.answers[id] = n
		l.longest = max(l.longest, time.Since(began))
		l.mu.Unlock()
	}
}

// seen returns how many answers each client has, and fails the test if one was wrong or lost.
func (l *load) seen(t *testing.T) []int {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err != nil {
		t.Fatal(l.err)
	}
	return slices.Clone(l.answers)
}

// goesOn returns when each client has been answered two questions more.
func (l *load) goesOn(t *testing.T) {
	t.Helper()
	before := l.seen(t)
	hosttest.Eventually(t, "every client is answered", func() bool {
		for id, n := range l.seen(t) {
			if n < before[id]+2 {
				return false
			}
		}
		return true
	})
}

// end lets the clients stop and returns how many answers they had and how long one had to wait at most.
func (l *load) end(t *testing.T) (answers int, longest time.Duration) {
	t.Helper()
	l.halt()
	l.clients.Wait()
	for _, n := range l.seen(t) {
		answers += n
	}
	return answers, l.longest
}

// isOf says of a line of a snapshot's difference that it is a file that the program leaves on the host it was started on,
// or a local file that it has taken along: one that stays, or one that an earlier program has left unclaimed.
func (r *zooRun) isOf(line string) bool {
	among := func(host string, paths ...[]string) bool {
		return slices.ContainsFunc(slices.Concat(paths...), func(at string) bool { return strings.Contains(line, host+": file "+at) })
	}
	return among("alpha", r.stays, r.found) || among("beta", r.stays, r.earlier)
}
