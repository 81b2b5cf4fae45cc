package programs

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	v1 "github.com/opencontainers/image-spec/specs-go/v1"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/migration"
	"drover/internal/ocitest"
	"drover/internal/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
)

// obedient is a shell script that runs each line that is written to its /dev/shm/orders. It starts nothing by itself.
const obedient = `mkfifo /dev/shm/orders; exec 3<>/dev/shm/orders; echo ready; while :; do read -r line <&3 && eval "$line"; done`

// runObedient starts that script on alpha; args end with the shell.
func (s *stage) runObedient(t *testing.T, name string, args ...string) {
	t.Helper()
	s.do(t, append(append([]string{"run", name, "--host", "alpha"}, args...), "-c", obedient)...)
	hosttest.Eventually(t, name+" is ready", func() bool { return strings.Contains(s.do(t, "logs", name), "ready") })
}

// obeys has such a workload run a command, which must print want.
func (s *stage) obeys(t *testing.T, on *cluster.Member, name, command, want string) {
	t.Helper()
	before := s.do(t, "logs", name, "--stream", "stdout")
	hosttest.Run(t, on.Host, "sh", "-ec", `read -r pid < /sys/fs/cgroup/drover/$0/cgroup.procs; echo "$1" > /proc/$pid/root/dev/shm/orders`,
		name, "{ "+command+"; } 2>&1; echo obeyed")
	var got string
	hosttest.Eventually(t, name+" has run "+command, func() (done bool) {
		got, done = strings.CutSuffix(strings.TrimPrefix(s.do(t, "logs", name, "--stream", "stdout"), before), "obeyed\n")
		return done
	})
	if got = strings.Join(strings.Fields(got), " "); got != want {
		t.Fatalf("%s on %s: %s prints %q, want %q", name, on.Name, command, got, want)
	}
}

// doctorSays wants a GO with those words.
func (s *stage) doctorSays(t *testing.T, name, to string, words ...string) {
	t.Helper()
	said := s.do(t, "doctor", name, "--to", to, "--json", "--verbose")
	for _, w := range words {
		if !strings.Contains(said, w) {
			t.Errorf("the doctor does not say %q:\n%s", w, said)
		}
	}
}

// soon waits until a shell's test holds on a host.
func soon(t *testing.T, on *cluster.Member, test string) {
	t.Helper()
	hosttest.Eventually(t, "on "+on.Name+": "+test, func() bool {
		_, err := on.Run(t.Context(), "sh", "-c", test)
		return err == nil
	})
}

// moveAndDie moves a workload and kills it on probation, so that the source goes on.
func (s *stage) moveAndDie(t *testing.T, name string, to *cluster.Member) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), hosttest.Patience)
	defer cancel()
	killed := false
	m, err := s.Migrate(ctx, func(m api.Migration) {
		if m.Blackout > 0 && !killed {
			killed = true
			hosttest.Run(t, to.Host, "sh", "-c", "echo 1 > /sys/fs/cgroup/drover/$0/cgroup.kill", name)
		}
	}, name, to.Name, "--probation", "1m")
	if !killed || m.Phase == migration.Done {
		t.Fatalf("the move ended as %s (%s): %v", m.Phase, m.Reason, err)
	}
	s.awaitState(t, name, workload.Running)
}

// comesBack drills a workload's restore point on the other host, and restores a checkpoint of it where it is.
func (s *stage) comesBack(t *testing.T, on *cluster.Member, name, probe string) {
	t.Helper()
	s.do(t, "protect", name, "--every", "1h", "--command", probe)
	hosttest.Eventually(t, "the coordinator knows of the point", func() bool {
		return strings.Contains(s.do(t, "points", name, "--json"), `"host"`)
	})
	if a := s.ask(t, "drill", name); a.code != 0 {
		t.Fatalf("the drill fails: %s%s", a.out, a.complaint)
	}
	s.do(t, "unprotect", name)
	s.do(t, "checkpoint", name, "--dir", "/srv/checkpoint", "--final-state", "dead")
	s.awaitState(t, name, workload.Exited)
	s.do(t, "rm", name)
	s.do(t, "restore", name, "--host", on.Name, "--dir", "/srv/checkpoint")
	hosttest.Run(t, on.Host, "rm", "-r", "/srv/checkpoint")
}

// TestProgramsComeAlong moves a program that only alpha has between hosts whose C library is upgraded one by one.
func TestProgramsComeAlong(t *testing.T) {
	const (
		libc    = "/usr/lib/*/libc.so.6"
		version = "tail -c 2 " + libc
		mapped  = `tail -c 2 /proc/$$/map_files/$(grep -m 1 -E 'libc.so|  /$' /proc/$$/maps | cut -d ' ' -f 1)`
		noStore = "! test -e /var/lib/drover/workloads/app/output/.programs"
	)
	s := newStage(t)
	upgrade := func(m *cluster.Member, to string) { // as a package manager does
		hosttest.Run(t, m.Host, "sh", "-ec", `f=$(echo `+libc+`); cp -p $f $f.new; printf %s "$0" >> $f.new; mv $f.new $f`, to)
	}
	upgrade(s.alpha, "v1")
	upgrade(s.beta, "-v2")
	hosttest.Run(t, s.alpha.Host, "install", "-D", "/usr/bin/dash", "/opt/my app/sh")
	s.remember(t)
	s.runObedient(t, "app", "--", "/opt/my app/sh")
	s.runObedient(t, "twin", "--user", "1000", "--", "/opt/my app/sh")
	s.doctorSays(t, "app", "beta", "come along", "/opt/my app/sh", "libc.so.6")

	t.Log("a move that is undone leaves nothing")
	s.moveAndDie(t, "app", s.beta)
	soon(t, s.alpha, noStore)
	soon(t, s.beta, "! test -e '/opt/my app'")

	t.Log("the tree sees its own files, and the host its own")
	s.move(t, "twin", "beta")
	s.move(t, "app", "beta")
	s.obeys(t, s.beta, "twin", "'/opt/my app/sh' -c '"+version+"'", "v1")
	s.do(t, "rm", "--force", "twin")
	s.obeys(t, s.beta, "app", "readlink /proc/$$/exe; '/opt/my app/sh' -c '"+version+"'; "+mapped, "/opt/my app/sh v1v1")
	soon(t, s.beta, "test $("+version+") = v2")
	s.comesBack(t, s.beta, "app", "test $("+version+") = v1")

	t.Log("back home it needs no copies")
	if err := s.beta.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	hosttest.Eventually(t, "beta answers", func() bool { return s.ask(t, "doctor", "app", "--to", "alpha").code == 0 })
	s.move(t, "app", "alpha")
	s.obeys(t, s.alpha, "app", "grep -c programs /proc/$$/mountinfo", "0")
	soon(t, s.alpha, noStore)
	soon(t, s.beta, "! test -e '/opt/my app'")

	t.Log("the host upgrades a file that a copy covers")
	s.move(t, "app", "beta")
	upgrade(s.beta, "v3")
	s.move(t, "app", "alpha")
	s.obeys(t, s.alpha, "app", mapped, "v1")

	t.Log("the source has deleted the program and replaced the library")
	s.runObedient(t, "old", "--", "/opt/my app/sh")
	s.move(t, "app", "beta")
	upgrade(s.alpha, "v4")
	hosttest.Run(t, s.alpha.Host, "rm", "-r", "/opt/my app")
	s.doctorSays(t, "old", "beta", "replaced or deleted here come along", "libc.so.6")
	s.move(t, "old", "beta")
	s.obeys(t, s.beta, "old", mapped+"; "+version, "v1v3")

	t.Log("the host installs a file where a stub was")
	hosttest.Run(t, s.beta.Host, "install", "/usr/bin/true", "/opt/my app/sh")
	s.comesBack(t, s.beta, "app", "true")
	s.obeys(t, s.beta, "app", mapped, "v1")
	s.do(t, "rm", "--force", "app")
	s.do(t, "rm", "--force", "old")
	hosttest.Run(t, s.beta.Host, "cmp", "/usr/bin/true", "/opt/my app/sh")
	s.nothingLeftBut(t, func(line string) bool { return strings.Contains(line, "/opt") || strings.Contains(line, "libc.so") })
}

// smallRoot makes /srv/root with a shell, and 4 MB in small files that cannot be compressed.
const smallRoot = `mkdir -p /srv/root/many /srv/root/etc; cd /srv/root; echo old > etc/motd; ln -s usr/bin bin
for p in sh cat rm mkfifo; do cp -L --parents /usr/bin/$p $(ldd /usr/bin/$p | grep -o '/[^ ]*') .; done
head -c 4000000 /dev/urandom | split -b 20000 - many/`

// TestARootComesAlong moves a tree to a host that does not have its --rootfs.
func TestARootComesAlong(t *testing.T) {
	s := newStage(t)
	hosttest.Run(t, s.alpha.Host, "sh", "-ec", smallRoot)
	s.runObedient(t, "app", "--rootfs", "/srv/root", "--volume", "/srv/data:/data", "--", "sh")
	s.obeys(t, s.alpha, "app", "exec 4>/log; echo 0 >&4; echo kept > /data/file", "")
	s.doctorSays(t, "app", "beta", "/srv/root comes along")
	s.moveAndDie(t, "app", s.beta)
	soon(t, s.beta, "! test -e /var/lib/drover/workloads/app/root")

	for i, to := range []*cluster.Member{s.beta, s.alpha, s.beta} {
		if sent := s.move(t, "app", to.Name).Progress.WireBytes; (sent > 3e6) != (i == 0) {
			t.Errorf("move %d has sent %d bytes: only the first is to send the root", i+1, sent)
		}
		s.obeys(t, to, "app", fmt.Sprintf("echo %d >&4; rm /many/a%c", i+1, 'a'+i), "")
	}
	s.comesBack(t, s.beta, "app", "cat /log")
	s.obeys(t, s.beta, "app", "cat /log /data/file; echo /many/a[a-d]", "0 1 2 3 kept /many/ad")
	soon(t, s.alpha, "test $(cat /srv/root/log) = 0 && test -e /srv/root/many/ab")
	s.do(t, "rm", "--force", "app")
	soon(t, s.beta, "! test -e /var/lib/drover/workloads/app/root && ! test -e /srv/root")
	soon(t, s.beta, "grep 3 /var/lib/drover/roots/app/log")

	t.Log("a host that has the directory keeps it as it is")
	hosttest.Run(t, s.beta.Host, "sh", "-ec", smallRoot+"; echo patched >> usr/bin/sh")
	s.runObedient(t, "changed", "--rootfs", "/srv/root", "--", "sh")
	s.obeys(t, s.alpha, "changed", "echo new > /etc/motd", "")
	s.move(t, "changed", "beta")
	s.obeys(t, s.beta, "changed", "cat /etc/motd", "new")
	soon(t, s.beta, "grep old /srv/root/etc/motd")
	s.do(t, "rm", "--force", "changed")

	t.Log("a tree that takes only what is named goes on in that host's directory")
	s.runObedient(t, "local", "--no-find-volumes", "--rootfs", "/srv/root", "--", "sh")
	s.doctorSays(t, "local", "beta", "this host's own /srv/root", "/usr/bin/sh")
	s.move(t, "local", "beta")
	s.obeys(t, s.beta, "local", "echo here > /mark", "")
	soon(t, s.beta, "test -s /srv/root/mark")
	hosttest.Run(t, s.alpha.Host, "rm", "-r", "/srv/root")
	s.move(t, "local", "alpha")
	s.obeys(t, s.alpha, "local", "cat /mark", "here")
	s.do(t, "rm", "--force", "local")
}

// TestARootFromAnImage starts trees from an image that only alpha has, and moves one.
func TestARootFromAnImage(t *testing.T) {
	s := newStage(t)
	hosttest.Run(t, s.alpha.Host, "sh", "-ec", smallRoot+"; tar cf /srv/base.tar .")
	base, err := os.ReadFile(s.alpha.Path("/srv/base.tar"))
	if err != nil {
		t.Fatal(err)
	}
	dir := s.alpha.Path("/srv/image")
	config := func(i *v1.Image) {
		i.Config = v1.ImageConfig{
			Env: []string{"A=image", "B=image"}, WorkingDir: "/etc", User: "app", Entrypoint: []string{"sh", "-c"}, Cmd: []string{obedient},
		}
	}
	ocitest.Index(t, dir, ocitest.Image(t, dir, config, base,
		ocitest.Layer(t, ocitest.File("many/.wh..wh..opq", ""), ocitest.File("many/one", "")),
		ocitest.Layer(t, ocitest.File("etc/motd", "new\n"), ocitest.File("etc/passwd", "app:x:70:71::/home/app:\n"))))
	hosttest.Run(t, s.alpha.Host, "sh", "-ec", "cd /srv; tar cf image.tar -C image .; head -c 100000 image.tar > torn.tar")
	s.remember(t)

	s.refuses(t, errs.Invalid, []string{"/srv/torn.tar", "cut short"}, "run", "torn", "--host", "alpha", "--rootfs", "/srv/torn.tar", "--", "sh")
	s.runObedient(t, "one", "--rootfs", "/srv/image.tar", "--env", "B=asked", "--user", "0", "--", "sh")
	s.refuses(t, errs.Invalid, []string{"out of range"}, "run", "two", "--host", "alpha", "--user", "4294967296", "--", "sh")
	s.refuses(t, errs.Invalid, []string{"no command"}, "run", "two", "--host", "alpha", "--rootfs", "/srv/root")
	s.do(t, "run", "two", "--host", "alpha", "--rootfs", "/srv/image/")
	hosttest.Eventually(t, "two is ready", func() bool { return strings.Contains(s.do(t, "logs", "two"), "ready") })
	s.obeys(t, s.alpha, "one", "echo more >> motd", "")
	for _, to := range []*cluster.Member{s.beta, s.alpha} {
		s.move(t, "one", to.Name)
		s.obeys(t, to, "one", "cat motd; echo $A $B /many/*", "new more image asked /many/one")
	}
	s.move(t, "two", "beta")
	s.obeys(t, s.beta, "two", "cat motd; test -w motd || echo $HOME >> /dev/stdout", "new /home/app")
	s.do(t, "rm", "--force", "one")
	s.do(t, "rm", "--force", "two")
	soon(t, s.alpha, "! ls -d /var/lib/drover/workloads/*/root")
	s.nothingLeft(t)
}
