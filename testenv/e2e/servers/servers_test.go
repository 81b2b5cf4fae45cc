package servers

import (
	"context"
	"embed"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/rootfs"
	workerapi "drover/worker/api"
)

// address is where clients find the services. Each container has one of the next addresses.
const address = "10.77.0.50"

var addresses = []string{address, "10.77.0.51", "10.77.0.52"}

//go:embed testdata
var scripts embed.FS

// server describes one of the folders in testdata.
type server struct {
	name      string
	fronts    []string // the services that get the addresses
	installed []string // the extras of the old host and the client
	offered   []string // the extras of the other hosts
	isCold    bool     // a program cannot move live
	// together are further services that clients reach at the address of the first.
	together []string
	// busy are the files that the services rewrite or delete by themselves. The scripts check their content.
	busy []string
}

func TestAServerWithApplicationsInOptAndInHomes(t *testing.T) {
	server{name: "applications", fronts: []string{"nginx"}, busy: []string{"/var/log/nginx", "/var/backups/ledger"}}.lives(t)
}

func TestAServerWithWebMailAndDNS(t *testing.T) {
	server{
		name: "web", fronts: []string{"apache2"}, isCold: true,
		installed: []string{rootfs.WebServer}, offered: []string{rootfs.WebServerOffered},
		together: []string{"postfix", "dovecot", "named"},
		busy: []string{"/var/lib/mysql", "/var/log/apache2", "/var/spool/postfix", "/var/lib/postfix", "/var/lib/dovecot", "/var/cache/bind",
			"/var/backups/wordpress.sql"},
	}.lives(t)
}

func TestAServerWithSambaAndCompose(t *testing.T) {
	server{
		name: "files", fronts: []string{"smbd", "tickets-open-1", "tickets-archive-1"}, isCold: true,
		installed: []string{"docker", rootfs.FileServer}, offered: []string{"docker", rootfs.FileServerOffered},
		busy: []string{"/var/lib/samba", "/var/cache/samba", "/var/log/samba"},
	}.lives(t)
}

// site is a cluster whose host old has a server. Its hosts new and spare have only Debian.
type site struct {
	*fixture.Cluster
	server
	Old, New, Spare *cluster.Member
	fresh           fileSystem // of old
}

func (v server) lives(t *testing.T) {
	s := v.install(t)
	s.change(t, s.Old, 1)
	s.replace(t)
	s.recover(t)
}

func (v server) install(t *testing.T) *site {
	c := fixture.New(t, cluster.Options{
		Systemd: true, Workers: []string{"old", "new", "spare"},
		WithOn: map[string][]string{"old": v.installed, "new": v.offered, "spare": v.offered},
	})
	s := &site{Cluster: c, server: v, Old: c.Member(t, "old"), New: c.Member(t, "new"), Spare: c.Member(t, "spare")}
	s.fresh = readFiles(t, s.Old.Host)
	var err error
	s.Client, err = c.Bed.Host(t.Context(), "client", host.Options{Address: "10.77.0.40/24", With: v.installed})
	fixture.Check(t, err)
	for _, m := range c.Workers {
		runScript(t, m.Host, "sh -e", "age.sh", m.Name)
		if slices.Contains(v.offered, "docker") {
			hosttest.StartDocker(t, "", m.Host)
		}
	}
	for i := range v.fronts {
		fixture.Sh(t, s.Old.Host, "ip addr add "+addresses[i]+"/24 dev eth0")
	}
	runScript(t, s.Old.Host, "sh -e", path.Join(v.name, "install.sh"))
	return s
}

// replace follows docs/replace-a-host.md.
func (s *site) replace(t *testing.T) {
	own := readFiles(t, s.New.Host)
	adopt := []string{"adopt", "--all"}
	for i, name := range s.fronts {
		adopt = append(adopt, "--address", name+"="+addresses[i]+"/24")
	}
	for _, name := range s.together {
		adopt = append(adopt, "--address", name+"="+addresses[0]+"/24")
	}
	s.operate(t, adopt...)
	s.operate(t, "prepare", "new")
	s.change(t, s.Old, 2)
	source := readFiles(t, s.Old.Host)
	drain := []string{"drain", "old", "--to", "new", "--policy", "must-move", "--downtime", "1m"} // also on a busy machine
	if s.isCold {
		drain = append(drain, "--fallback", "cold")
	}
	s.operate(t, drain...)
	s.check(t, s.New, 2)

	listed := s.listed(t, s.Old)
	onlyOnNew := s.onlyOn(t, s.New)
	if len(listed) > 0 {
		s.Refuses(t, errs.Conflict, []string{"old"}, "rm", "host/old")
		s.operate(t, "decide", "old", "--stay-all")
	}
	s.operate(t, "rm", "host/old")
	fixture.Check(t, s.Old.Kill(t.Context()))
	s.reboot(t, s.New)
	s.compare(t, comparison{source: source, own: own, target: readFiles(t, s.New.Host), listed: listed, onlyOnTarget: onlyOnNew})
	s.check(t, s.New, 2)
}

// recover follows docs/survive-a-failure.md.
func (s *site) recover(t *testing.T) {
	own := readFiles(t, s.Spare.Host)
	s.operate(t, "prepare", "spare")
	all := fixture.Read(t, s.Cluster, (*client.Client).Workloads)
	for _, w := range all {
		if s.Workload(t, w.Name).Protection == nil { // one command protects a whole set
			s.operate(t, "protect", w.Name, "--every", "15s")
		}
	}
	s.change(t, s.New, 3)
	source := readFiles(t, s.New.Host)
	listed := s.listed(t, s.New)
	for _, w := range all {
		awaitPointAfter(t, s.Cluster, w.Name, source.time)
	}
	cutPower(t, s.Cluster, s.New)
	s.operate(t, "recover", "--host", "new", "--off", "new", "--reason", "a power cut")
	s.check(t, s.Spare, 3)
	s.reboot(t, s.Spare)
	s.compare(t, comparison{source: source, own: own, target: readFiles(t, s.Spare.Host), listed: listed})
	s.check(t, s.Spare, 3)
}

// operate runs a command that must succeed. It may take as long as the test, since apt installs whole servers.
func (s *site) operate(t *testing.T, args ...string) {
	t.Helper()
	began := time.Now()
	out, err := s.Drover(t.Context(), args...)
	t.Logf("drover %s, in %s:\n%s", strings.Join(args, " "), time.Since(began).Round(time.Second), out)
	fixture.Check(t, err)
}

// listed returns what drover says that it does not take from a host. Its own idea of a host's identity is not among that.
func (s *site) listed(t *testing.T, m *cluster.Member) (all []listing) {
	t.Helper()
	s.operate(t, "list", "local", m.Name)
	for _, item := range fixture.Decode[api.Local](t, s.Cluster, "list", "local", m.Name).Items {
		switch {
		case !item.NeedsDecision:
		case item.Kind == workerapi.LocalPackage:
			for file := range strings.Lines(fixture.Sh(t, m.Host, "dpkg -L "+item.Name)) {
				all = append(all, listing{path: strings.TrimSpace(file), isAlone: true})
			}
		case item.Kind == workerapi.LocalFile:
			all = append(all, listing{path: item.Name, except: item.Except})
		default:
			all = append(all, listing{path: item.Name, isAlone: true})
		}
	}
	return all
}

// onlyOn returns the files that drover lists as existing only on a host.
func (s *site) onlyOn(t *testing.T, m *cluster.Member) (all []listing) {
	t.Helper()
	for _, item := range fixture.Decode[api.Local](t, s.Cluster, "list", "local", m.Name).Items {
		if item.OnlyHere && item.Kind == workerapi.LocalFile {
			all = append(all, listing{path: item.Name, except: item.Except})
		}
	}
	return all
}

func (s *site) compare(t *testing.T, c comparison) {
	t.Helper()
	c.fresh, c.busy = s.fresh, s.busy
	wrong, excused := c.differences()
	t.Logf("of %d files, %d differ and are listed: %q", len(c.source.files), len(excused), excused[:min(len(excused), 20)])
	if len(wrong) > 0 {
		t.Errorf("%d files differ, and are neither a host's identity nor listed:\n%s", len(wrong), strings.Join(wrong[:min(len(wrong), 200)], "\n"))
	}
}

// change adds the data of a round, as an administrator and as clients do.
func (s *site) change(t *testing.T, owner *cluster.Member, round int) {
	t.Helper()
	runScript(t, owner.Host, "sh -e", path.Join(s.name, "admin.sh"), "change", strconv.Itoa(round))
	s.awaitClient(t, "ready", round)
	runScript(t, s.Client, "python3", path.Join(s.name, "client.py"), "change", strconv.Itoa(round))
	s.awaitClient(t, "check", round) // mail takes a moment
}

// check uses every function, once the services answer.
func (s *site) check(t *testing.T, owner *cluster.Member, round int) {
	t.Helper()
	s.awaitClient(t, "ready", round)
	try := func(h *host.Host, interpreter, file string) {
		t.Helper()
		if a := fixture.Try(t, h, scriptCommand(t, interpreter, path.Join(s.name, file), "check", strconv.Itoa(round))...); a.Code != 0 {
			t.Errorf("with the services on %s, %s fails: %s", owner.Name, file, a)
		}
	}
	try(s.Client, "python3", "client.py")
	try(owner.Host, "sh -ex", "admin.sh")
}

func (s *site) awaitClient(t *testing.T, verb string, round int) {
	t.Helper()
	argv := scriptCommand(t, "python3", path.Join(s.name, "client.py"), verb, strconv.Itoa(round))
	fixture.Until(t, "client.py "+verb+" succeeds", func(ctx context.Context) error {
		_, err := s.Client.Run(ctx, argv...)
		return err
	})
}

// scriptCommand returns a command that has a file of testdata in its arguments, so that the script is not among the
// host's files.
func scriptCommand(t *testing.T, interpreter, file string, args ...string) []string {
	t.Helper()
	text, err := scripts.ReadFile(path.Join("testdata", file))
	fixture.Check(t, err)
	argv := append(strings.Fields(interpreter), "-c", string(text))
	if argv[0] == "sh" {
		argv = append(argv, file) // $0
	}
	return append(argv, args...)
}

func runScript(t *testing.T, h *host.Host, interpreter, file string, args ...string) {
	t.Helper()
	if a := fixture.Try(t, h, scriptCommand(t, interpreter, file, args...)...); a.Code != 0 {
		t.Fatalf("%s %q on %s: %s", file, args, h.Name, a)
	}
}

// reboot shuts a host down in order, and boots it. It returns when the services run.
func (s *site) reboot(t *testing.T, m *cluster.Member) {
	t.Helper()
	fixture.Try(t, m.Host, "systemctl", "reboot") // the shutdown may end the command
	hosttest.Eventually(t, m.Name+" is down", func() bool { return !m.Up() })
	fixture.Check(t, m.Kill(t.Context()))
	booted := time.Now().Add(-time.Second) // the start of a process is known only roughly
	fixture.Check(t, m.PowerOn(t.Context()))
	s.AwaitUp(t, m.Name)
	fixture.Await(t, s.Cluster, "all services run", (*client.Client).Workloads, func(all []api.Workload) bool {
		return !slices.ContainsFunc(all, func(w api.Workload) bool {
			return w.Status.State != workload.Running || w.Status.Started.Before(booted)
		})
	})
}

func cutPower(t *testing.T, c *fixture.Cluster, m *cluster.Member) {
	t.Helper()
	fixture.Check(t, m.Kill(t.Context()))
	c.AwaitSilent(t, m.Name)
}

func awaitPointAfter(t *testing.T, c *fixture.Cluster, name string, since time.Time) {
	t.Helper()
	c.AwaitWorkload(t, name, name+" has a new restore point", func(w api.Workload) bool { return w.Newest != nil && w.Newest.Time.After(since) })
}
