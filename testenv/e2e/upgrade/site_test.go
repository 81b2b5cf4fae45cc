package upgrade

import (
	"bufio"
	"cmp"
	"context"
	"flag"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/release"
)

var onlyKinds = flag.String("kinds", "", "upgrade only the kinds of service that match this regular expression")

// site is a cluster with a service of each kind. They move between alpha and beta, and gamma keeps their restore points.
type site struct {
	*fixture.Cluster
	gamma    *cluster.Member
	old      int // the index of the release that has made it
	services []*service
}

// service is a running kind, and what its client knows of it.
type service struct {
	kind
	ip, port string
	on       *cluster.Member
	conn     net.Conn // lasts until a restart or a recovery
	counts   counts

	pointTime   time.Time // just after the old release's restore point; zero without one
	pointCounts counts
}

type counts struct{ memory, file int }

// newSite makes a cluster of a release, whose services all run on one host.
func newSite(t *testing.T, commit, first string) *site {
	t.Helper()
	return newSiteOf(t, commit, first, regexp.MustCompile(*onlyKinds))
}

// newSiteOf is newSite with only the kinds whose names match.
func newSiteOf(t *testing.T, commit, first string, only *regexp.Regexp) *site {
	t.Helper()
	s := &site{old: slices.Index(release.Commits, commit)}
	var extras []string
	for i, k := range kinds {
		if k.since > s.old || !only.MatchString(k.name) {
			continue
		}
		if k.members == nil {
			k.members = []string{k.name}
		}
		if k.extra != "" && !slices.Contains(extras, k.extra) {
			extras = append(extras, k.extra)
		}
		s.services = append(s.services, &service{kind: k, ip: cmp.Or(k.clusterIP, fmt.Sprint("10.77.0.", 50+i)), port: fmt.Sprint(8000 + i)})
	}
	drover, err := release.Build(t.Context(), commit, release.Drover)
	fixture.Check(t, err)
	s.Cluster = fixture.New(t, cluster.Options{Drover: drover, Workers: []string{"alpha", "beta", "gamma"}, Systemd: true, With: extras})
	s.gamma = s.Member(t, "gamma")
	s.AddClient(t, clientAddress+"/24")
	for _, v := range s.services {
		v.on = s.Member(t, first)
		t.Cleanup(v.hangUp)
	}
	s.equip(t, s.Member(t, first), extras)
	s.each(t, "start", s.start)
	return s
}

// packageTally makes a package of the program, and installs that.
const packageTally = `cd "$(mktemp -d)"; install -D ` + tally + ` p` + tally + `; mkdir p/DEBIAN
printf 'Package: tally\nVersion: 1\nArchitecture: all\nMaintainer: drover\nDescription: counts\n' >p/DEBIAN/control
dpkg-deb -Znone --build p; dpkg -i p.deb; rm -r "$PWD"`

// equip installs the program and the units on all hosts, and the images on the first.
func (s *site) equip(t *testing.T, first *cluster.Member, managers []string) {
	t.Helper()
	s.Install(t, "./testenv/victims/tally")
	for _, m := range s.Workers {
		if release.Commits[s.old] == previous { // a unit whose program is a local file cannot move between releases
			fixture.Sh(t, m.Host, packageTally)
		}
		for _, v := range s.services {
			fixture.Sh(t, m.Host, v.fill(v.install))
		}
		fixture.Sh(t, m.Host, "systemctl daemon-reload; echo 5000 >/proc/sys/kernel/ns_last_pid")
		if slices.Contains(managers, "docker") {
			fixture.Sh(t, m.Host, "sysctl -qw net.ipv4.ip_forward=1") // if docker has to do that, it drops podman's packets
			hosttest.StartDocker(t, "", m.Host)
		}
	}
	for _, manager := range managers {
		hosttest.ImageOf(t, first.Host, manager, "tally", tally)
	}
	fixture.Sh(t, first.Host, "echo 25000 >/proc/sys/kernel/ns_last_pid") // hosts before 0.3.0 need a service's pids free
}

// each takes a step with every service, and checks the service afterwards. One that fails takes no further steps.
func (s *site) each(t *testing.T, name string, step func(*testing.T, *service)) {
	t.Helper()
	s.services = slices.DeleteFunc(s.services, func(v *service) bool {
		return !t.Run(name+"/"+v.name, func(t *testing.T) {
			step(t, v)
			s.runsOnce(t, v)
			v.count(t)
		})
	})
}

// start makes a service, and protects it if the release can.
func (s *site) start(t *testing.T, v *service) {
	started := fixture.Sh(t, v.on.Host, v.fill(v.start))
	fixture.Sh(t, s.Coordinators[0].Host, strings.ReplaceAll(v.fill(v.manage), "{started}", started))
	s.connect(t, v)
	v.count(t)
	if s.old < v.protectedSince {
		return
	}
	flags := v.protection
	if !v.holdsOutput {
		flags += " --keep 1h"
	}
	s.Do(t, strings.Fields("protect "+v.members[0]+" --to gamma --every 1h "+flags)...)
	for _, name := range v.members {
		s.AwaitWorkload(t, name, "has a restore point", func(w api.Workload) bool { return w.Newest != nil })
	}
	v.pointTime, v.pointCounts = time.Now(), v.counts
}

// upgrade replaces the program of members, and restarts their daemons as the package does. No service may notice.
func (s *site) upgrade(t *testing.T, members ...*cluster.Member) {
	t.Helper()
	for _, m := range members {
		if m.Daemon != nil {
			fixture.Check(t, m.Daemon.Stop(t.Context()))
		}
		fixture.Check(t, m.Install(present.drover, fixture.Program))
		fixture.Check(t, m.Restart(t.Context()))
		s.AwaitWell(t, time.Now())
		s.each(t, "upgrade "+m.Name, func(*testing.T, *service) {})
	}
}

// runsOnce fails the test unless the cluster sees a service running on its host, and no other host has its processes.
func (s *site) runsOnce(t *testing.T, v *service) {
	t.Helper()
	for _, name := range v.members {
		s.AwaitWorkload(t, name, "runs on "+v.on.Name, func(w api.Workload) bool {
			return w.Owner == v.on.Name && w.Status.State == workload.Running
		})
	}
	for _, m := range s.Workers {
		want := 0
		if m == v.on {
			want = len(v.members)
		}
		if pids := m.Processes(regexp.MustCompile("^" + tally + " 1?" + v.port)); len(pids) != want {
			t.Fatalf("%s has %d of its processes, not %d", m.Name, len(pids), want)
		}
	}
}

// connect gives a service's client a new connection, and fails the test unless the counts are as expected.
func (s *site) connect(t *testing.T, v *service) {
	t.Helper()
	from := s.Client
	if v.clusterIP != "" {
		from = s.gamma.Host
	}
	fixture.Until(t, "it answers", func(ctx context.Context) error {
		v.hangUp()
		conn, err := from.Dial(ctx, "tcp4", net.JoinHostPort(v.ip, v.port))
		if err != nil {
			return err
		}
		v.conn = conn
		return v.ask(t, "?")
	})
}

func (v *service) fill(text string) string {
	return strings.NewReplacer("{name}", v.name, "{host}", v.on.Name, "{ip}", v.ip, "{port}", v.port).Replace(text)
}

func (v *service) hangUp() {
	if v.conn != nil {
		v.conn.Close()
	}
}

// count adds one to a service's counts, over the connection that its client has.
func (v *service) count(t *testing.T) {
	t.Helper()
	if v.counts.memory++; !v.hasNoFile {
		v.counts.file++
	}
	fixture.Check(t, v.ask(t, "+"))
}

// ask sends a line. It returns an error if there is no answer, and fails the test if a member has wrong counts.
func (v *service) ask(t *testing.T, line string) error {
	t.Helper()
	fixture.Check(t, v.conn.SetDeadline(time.Now().Add(hosttest.Patience)))
	fmt.Fprintln(v.conn, line) // if it fails, so does the read
	got, err := bufio.NewReader(v.conn).ReadString('\n')
	want := strings.Repeat(fmt.Sprintf("memory=%d file=%d ", v.counts.memory, v.counts.file), len(v.members)) + "\n"
	if err == nil && got != want {
		t.Fatalf("it answers %q, not %q", got, want)
	}
	return err
}
