package kube

import (
	"errors"
	"flag"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/model/migration"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/kubelab"
	"drover/testenv/testseed"
	"drover/worker/move/rules"
)

var killPoints = flag.String("points", "",
	"a regular expression for the kill points, which have the form VICTIM.MOMENT; . is all; without it the seed chooses a few")

// beacon is a pod whose two containers tell the control plane's host that they run. Each start draws another name.
const beacon = `{terminationGracePeriodSeconds: 0, containers: [
	{name: a, image: IMAGE, command: &beacon [perl, -MSocket, -e, 'socket S, PF_INET, SOCK_DGRAM, 0; $name = int rand 1e9;
		for (;;) { send S, "@ARGV $name", 0, sockaddr_in(7000, inet_aton "CONTROL"); select undef, undef, undef, 0.01 }'], args: [a]},
	{name: b, image: IMAGE, command: *beacon, args: [b]}]}`

// speaker is one start of a container's program, in one pod.
type speaker struct{ name, ip string }

// listener hears the beacons.
type listener struct {
	mu    sync.Mutex
	turns map[string][]speaker // by container, without repetitions
	heard map[string]int
}

func (s *stage) listen(t *testing.T) *listener {
	conn, err := s.lab.Control.ListenPacket(t.Context(), "udp4", ":7000")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	l := &listener{turns: map[string][]speaker{}, heard: map[string]int{}}
	go func() {
		for b := make([]byte, 99); ; {
			n, from, err := conn.ReadFrom(b)
			if err != nil {
				return
			}
			container, name, _ := strings.Cut(string(b[:n]), " ")
			l.mu.Lock()
			l.turns[container] = slices.Compact(append(l.turns[container], speaker{name, from.(*net.UDPAddr).IP.String()}))
			l.heard[container]++
			l.mu.Unlock()
		}
	}()
	return l
}

// await returns who has spoken for each container, once both have done so a hundred times more.
func (l *listener) await(t *testing.T) (turns map[string][]speaker) {
	t.Helper()
	l.mu.Lock()
	clear(l.heard)
	l.mu.Unlock()
	hosttest.Eventually(t, "both containers run", func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		turns = map[string][]speaker{"a": slices.Clone(l.turns["a"]), "b": slices.Clone(l.turns["b"])}
		return min(l.heard["a"], l.heard["b"]) > 100
	})
	return turns
}

// overlap reports whether two have run at once. One may resume after a RECLAIM, but then the other never speaks again.
func overlap(turns []speaker) bool {
	for i := range turns {
		if back := slices.Index(turns[:i], turns[i]); back >= 0 && slices.ContainsFunc(turns[back+1:i], func(s speaker) bool { return slices.Contains(turns[i:], s) }) {
			return true
		}
	}
	return false
}

// overlapOfCopies is overlap for a Deployment whose pod has died with its node. The kubelet starts that anew, and after an
// ordinary eviction its successor may start while it ends. So two new starts may overlap, but none with the first
// program, and none with a copy of itself.
func overlapOfCopies(turns []speaker) bool {
	return slices.ContainsFunc(turns, func(one speaker) bool {
		return overlap(slices.Compact(slices.DeleteFunc(slices.Clone(turns), func(s speaker) bool {
			return s.name != one.name && s.name != turns[0].name
		})))
	})
}

// moment is where a session stands still while somebody is killed.
type moment struct {
	name   string
	role   migration.Role
	op     rules.Op
	second bool // it is in a StatefulSet's second hop
	safe   migration.Role
}

// moments has, as safe, the side whose node may die without the loss of the pod's memory.
var moments = []moment{
	{"copying", migration.Source, rules.Copy, false, migration.Target},
	{"held", migration.Target, rules.WriteHeld, false, migration.Target},
	{"committed", migration.Target, rules.LetRun, false, migration.Target},
	{"over", migration.Source, rules.EndTree, false, migration.Source},
	{"between hops", migration.Source, rules.Lend, true, migration.Target},
}

// victim kills something, and returns when that is back. node is the side whose node it is, if it is one.
type victim struct {
	name string
	node migration.Role
	kill func(t *testing.T, s *stage, source, target *cluster.Member)
}

func killing(name, commandLine string) victim {
	return victim{name: name, kill: func(t *testing.T, s *stage, source, target *cluster.Member) {
		all := slices.Concat(source.Processes(regexp.MustCompile(commandLine)), target.Processes(regexp.MustCompile(commandLine)))
		for _, pid := range all {
			_ = unix.Kill(pid, unix.SIGKILL) // it may have ended
		}
		if len(all) == 0 && name != "ushers" {
			t.Fatal("nothing runs as", commandLine)
		}
	}}
}

// killAPIServer then restarts its clients in the control plane too, which would rest for up to a minute.
func killAPIServer(t *testing.T, s *stage, _, _ *cluster.Member) {
	for _, program := range []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
		if err := errors.Join(s.lab.Daemons[program].Kill(t.Context()), s.lab.Start(t.Context(), program), s.lab.Await(t.Context(), "kubectl get --raw /readyz")); err != nil {
			t.Fatal(err)
		}
	}
}

func reboot(t *testing.T, m *cluster.Member) {
	if err := m.Kill(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := m.PowerOn(t.Context()); err != nil {
		t.Fatal(err)
	}
}

var victims = []victim{
	killing("kubelets", `^/usr/local/bin/kubelet`),
	killing("containerds", `^/usr/bin/containerd$`),
	{name: "API server", kill: killAPIServer},
	killing("drover-kube", `^/drover-kube`),
	killing("workers", `^\S*drover.worker`),
	killing("ushers", `^drover-seat.usher`),
	{name: "all of kubernetes", kill: func(t *testing.T, s *stage, source, target *cluster.Member) {
		killing("daemons", `^/usr/local/bin/kubelet|^/usr/bin/containerd$`).kill(t, s, source, target)
		killAPIServer(t, s, source, target)
	}},
	{"source node", migration.Source, func(t *testing.T, _ *stage, source, _ *cluster.Member) { reboot(t, source) }},
	{"target node", migration.Target, func(t *testing.T, _ *stage, _, target *cluster.Member) { reboot(t, target) }},
}

// point is the death of a victim at a moment.
type point struct {
	name   string
	victim victim
	moment moment
}

// chosen returns a part of the points that -points matches, or else the next few of all.
func chosen(t *testing.T, points []point, few int) []point {
	t.Helper()
	matches, err := regexp.Compile(*killPoints)
	if err != nil {
		t.Fatal("-points:", err)
	}
	points = slices.DeleteFunc(points, func(p point) bool { return !matches.MatchString(p.name) })
	if len(points) == 0 {
		t.Fatal("-points chooses none")
	}
	if *killPoints == "" {
		return testseed.Next(t, points, few)
	}
	return testseed.Part(t, points)
}

func TestKillPoints(t *testing.T) {
	t.Parallel()
	var points []point
	for _, v := range victims {
		for _, m := range moments {
			points = append(points, point{strings.ReplaceAll(v.name+"."+m.name, " ", "_"), v, m})
		}
	}
	points = chosen(t, points, 3)
	s := newStage(t, "")
	for _, p := range points {
		t.Run(p.name, func(t *testing.T) { s.killAt(t, p.victim, p.moment) })
	}
}

func (s *stage) killAt(t *testing.T, v victim, m moment) {
	kind, source, target := "Deployment", s.Alpha, s.Beta
	if m.second {
		kind, source, target = "StatefulSet", s.Beta, s.Alpha
	}
	s.soon(t, "kubectl -n drover-system rollout status daemonset/drover-kube --timeout 1s")
	// A kubelet that has lost the API server learns late that the previous point's pod was deleted.
	hosttest.Eventually(t, "no earlier beacon runs", func() bool {
		return len(s.Alpha.Processes(beaconOf("."))) == 0 && len(s.Beta.Processes(beaconOf("."))) == 0
	})
	s.start(t, owned(kind, "beacon", 1, live, strings.Replace(beacon, "CONTROL", kubelab.Address(s.lab.Control), 1)), 1)
	l := s.listen(t)
	l.await(t)
	reached := fixture.Halt(t, map[migration.Role]*cluster.Member{migration.Source: source, migration.Target: target}[m.role], m.role, m.op)
	drained := s.background(t, "until kubectl drain alpha"+drainFlags+"; do sleep 1; done")
	letGo := reached()
	v.kill(t, s, source, target)
	letGo()
	if said, err := drained(); err != nil {
		s.tell(t)
		t.Fatal(said, err)
	}
	s.settled(t, 1)
	for container, turns := range l.await(t) {
		same := !slices.ContainsFunc(turns, func(s speaker) bool { return s.name != turns[0].name })
		lost := v.node != "" && v.node != m.safe
		twice := overlap(turns)
		if lost && kind == "Deployment" {
			twice = overlapOfCopies(turns)
		}
		if twice || !same && !lost {
			s.tell(t)
			t.Errorf("container %s has run as %v", container, turns[:min(len(turns), 20)])
		}
		if running := len(s.Alpha.Processes(beaconOf(container))) + len(s.Beta.Processes(beaconOf(container))); running != 1 {
			t.Errorf("container %s has %d processes", container, running)
		}
	}
	if p := s.pod(t, "beacon"); len(p.OwnerReferences) != 1 || p.Spec.NodeName != "beta" {
		t.Errorf("%s is on %s, with the owners %v", p.Name, p.Spec.NodeName, p.OwnerReferences)
	}
	s.hasNothingLeft(t)
}

func beaconOf(container string) *regexp.Regexp {
	return regexp.MustCompile(fmt.Sprintf(`(?s)^perl.-MSocket.*\}.%s$`, container))
}

// TestNodesThatStayDown also has a tree that dies in its probation.
func TestNodesThatStayDown(t *testing.T) {
	t.Parallel()
	s := newStage(t, "", "gamma")
	gamma, spec := s.Workers[2], strings.Replace(beacon, "CONTROL", kubelab.Address(s.lab.Control), 1)
	s.start(t, owned("Deployment", "beacon", 1, live, spec), 1)
	l := s.listen(t)
	sameTree := func(node string) {
		t.Helper()
		for container, turns := range l.await(t) {
			if overlap(turns) || slices.ContainsFunc(turns, func(s speaker) bool { return s.name != turns[0].name }) {
				t.Fatalf("container %s has run as %v", container, turns[:min(len(turns), 20)])
			}
		}
		s.soon(t, "kubectl get pods -l 'app,!drover.dev/role' -o wide | grep -E '2/2 +Running +0 .* "+node+" '")
	}
	name := func() string { return s.sh(t, "kubectl get pods -l 'app,!drover.dev/role' -o name") }

	t.Log("a container dies in probation, so both resume, and the move is repeated")
	running := fixture.Halt(t, s.Beta, migration.Target, rules.TellReleased)
	moved := s.background(t, "kubectl drover migrate --to beta "+name())
	letGo := running()
	killing("a container", beaconOf("b").String()).kill(t, s, s.Beta, gamma)
	letGo()
	if said, err := moved(); err != nil || !strings.Contains(said, "rolled back") {
		t.Fatal(said, err)
	}
	sameTree("beta")

	t.Log("the new node dies before the verdict")
	held := fixture.Halt(t, gamma, migration.Target, rules.WriteHeld)
	moved = s.background(t, "kubectl drover migrate --to gamma "+name())
	held()
	if err := gamma.Kill(t.Context()); err != nil {
		t.Fatal(err)
	}
	if said, err := moved(); err == nil || !strings.Contains(said, "stays on beta") {
		t.Fatal(said, err)
	}
	sameTree("beta")

	t.Log("the old node dies after it")
	committed := fixture.Halt(t, s.Alpha, migration.Target, rules.LetRun)
	moved = s.background(t, "kubectl drover migrate --to alpha "+name())
	s.soon(t, "kubectl get events | grep 'an earlier migration has not ended; see drover explain pod-'")
	if err := gamma.PowerOn(t.Context()); err != nil {
		t.Fatal(err)
	}
	letGo = committed()
	if err := s.Beta.Kill(t.Context()); err != nil {
		t.Fatal(err)
	}
	letGo()
	s.soon(t, "kubectl get pods -l app,drover.dev/role=arriving -o wide | grep -E '2/2 +Running +0 .* alpha .* 1/1'")
	if err := s.Beta.PowerOn(t.Context()); err != nil { // its kubelet still has the old pod, and must not start it
		t.Fatal(err)
	}
	if said, err := moved(); err != nil {
		t.Fatal(said, err)
	}
	s.settled(t, 1)
	sameTree("alpha")
	s.hasNothingLeft(t)
}
