package programs

import (
	"fmt"
	"os"
	"strings"
	"testing"

	v1 "github.com/opencontainers/image-spec/specs-go/v1"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/ocitest"
)

// obedient is a shell script that runs each line that is written to its /dev/shm/orders. It starts nothing by itself.
const obedient = `mkfifo /dev/shm/orders; exec 3<>/dev/shm/orders; echo ready; while :; do read -r line <&3 && eval "$line"; done`

// runObedient starts that script on alpha; args end with the shell.
func runObedient(t *testing.T, s *fixture.Cluster, name string, args ...string) {
	t.Helper()
	s.Do(t, append(append([]string{"run", name, "--host", "alpha"}, args...), "-c", obedient)...)
	awaitOutput(t, s, name, "ready")
}

// obeys has such a workload run a command, which must print want.
func obeys(t *testing.T, s *fixture.Cluster, on *cluster.Member, name, command, want string) {
	t.Helper()
	before := stream(t, s, name, "stdout")
	hosttest.Run(t, on.Host, "sh", "-ec", `read -r pid < /sys/fs/cgroup/drover/$0/cgroup.procs; echo "$1" > /proc/$pid/root/dev/shm/orders`,
		name, "{ "+command+"; } 2>&1; echo obeyed")
	var got string
	hosttest.Eventually(t, name+" has run "+command, func() (done bool) {
		got, done = strings.CutSuffix(strings.TrimPrefix(stream(t, s, name, "stdout"), before), "obeyed\n")
		return done
	})
	if got = strings.Join(strings.Fields(got), " "); got != want {
		t.Fatalf("%s on %s: %s prints %q, want %q", name, on.Name, command, got, want)
	}
}

// moveAndDie moves a workload and kills it on probation, so that the source goes on.
func moveAndDie(t *testing.T, s *fixture.Cluster, name string, to *cluster.Member) {
	t.Helper()
	failsProbation(t, s, name, to, func() { on(t, to, "echo 1 > /sys/fs/cgroup/drover/"+name+"/cgroup.kill") })
	s.AwaitState(t, name, workload.Running)
}

// comesBack drills a workload's restore point on the other host, and restores a checkpoint of it where it is.
func comesBack(t *testing.T, s *fixture.Cluster, on *cluster.Member, name, probe string) {
	t.Helper()
	s.Do(t, "protect", name, "--every", "1h", "--command", probe)
	newestPoint(t, s, name)
	s.Do(t, "drill", name)
	s.Do(t, "unprotect", name)
	s.Do(t, "checkpoint", name, "--dir", "/srv/checkpoint", "--final-state", "dead")
	s.AwaitState(t, name, workload.Exited)
	s.Do(t, "rm", name)
	s.Do(t, "restore", name, "--host", on.Name, "--dir", "/srv/checkpoint")
	hosttest.Run(t, on.Host, "rm", "-r", "/srv/checkpoint")
}

// staysOnEach keeps a path from coming along as a local file, so that the programs in it need copies.
func staysOnEach(t *testing.T, s *fixture.Cluster, path string) {
	t.Helper()
	for _, m := range s.Workers {
		s.Do(t, "decide", m.Name, "--stay", path)
	}
}

// TestProgramsComeAlong moves a program that only alpha has between hosts whose C library is upgraded one by one.
func TestProgramsComeAlong(t *testing.T) {
	const (
		libc    = "/usr/lib/*/libc.so.6"
		version = "tail -c 2 " + libc
		mapped  = `tail -c 2 /proc/$$/map_files/$(grep -m 1 -E 'libc.so|  /$' /proc/$$/maps | cut -d ' ' -f 1)`
		noStore = "! test -e /var/lib/drover/workloads/app/output/.programs"
	)
	s := newCluster(t)
	upgrade(t, s.Alpha, "v1", libc)
	upgrade(t, s.Beta, "-v2", libc)
	hosttest.Run(t, s.Alpha.Host, "install", "-D", "/usr/bin/dash", "/opt/my app/sh")
	staysOnEach(t, s, "/opt/my app")
	s.Remember(t)
	runObedient(t, s, "app", "--", "/opt/my app/sh")
	runObedient(t, s, "twin", "--user", "1000", "--", "/opt/my app/sh")
	finds(t, doctorAccepts(t, s, "app", "beta"), "GO files beta", "/opt/my app/sh", "libc.so.6")

	t.Log("a move that is undone leaves nothing")
	moveAndDie(t, s, "app", s.Beta)
	soon(t, s.Alpha, noStore)
	soon(t, s.Beta, "! test -e '/opt/my app'")

	t.Log("the tree sees its own files, and the host its own")
	s.Move(t, "twin", "beta")
	s.Move(t, "app", "beta")
	obeys(t, s, s.Beta, "twin", "'/opt/my app/sh' -c '"+version+"'", "v1")
	s.Do(t, "rm", "--force", "twin")
	obeys(t, s, s.Beta, "app", "readlink /proc/$$/exe; '/opt/my app/sh' -c '"+version+"'; "+mapped, "/opt/my app/sh v1v1")
	soon(t, s.Beta, "test $("+version+") = v2")
	comesBack(t, s, s.Beta, "app", "test $("+version+") = v1")

	t.Log("back home it needs no copies")
	fixture.Check(t, s.Beta.Restart(t.Context()))
	awaitGo(t, s, "app", "alpha")
	s.Move(t, "app", "alpha")
	obeys(t, s, s.Alpha, "app", "grep -c programs /proc/$$/mountinfo", "0")
	soon(t, s.Alpha, noStore)
	soon(t, s.Beta, "! test -e '/opt/my app'")

	t.Log("the host upgrades a file that a copy covers")
	s.Move(t, "app", "beta")
	upgrade(t, s.Beta, "v3", libc)
	s.Move(t, "app", "alpha")
	obeys(t, s, s.Alpha, "app", mapped, "v1")

	t.Log("the source has deleted the program and replaced the library")
	runObedient(t, s, "old", "--", "/opt/my app/sh")
	s.Move(t, "app", "beta")
	upgrade(t, s.Alpha, "v4", libc)
	hosttest.Run(t, s.Alpha.Host, "rm", "-r", "/opt/my app")
	finds(t, doctorAccepts(t, s, "old", "beta"), "GO files alpha", "libc.so.6") // the source finds what has no name
	s.Move(t, "old", "beta")
	obeys(t, s, s.Beta, "old", mapped+"; "+version, "v1v3")

	t.Log("the host installs a file where a stub was")
	hosttest.Run(t, s.Beta.Host, "install", "/usr/bin/true", "/opt/my app/sh")
	comesBack(t, s, s.Beta, "app", "true")
	obeys(t, s, s.Beta, "app", mapped, "v1")
	s.Do(t, "rm", "--force", "app")
	s.Do(t, "rm", "--force", "old")
	hosttest.Run(t, s.Beta.Host, "cmp", "/usr/bin/true", "/opt/my app/sh")
	s.NothingLeft(t, func(line string) bool { return strings.Contains(line, "/opt") || strings.Contains(line, "libc.so") })
}

// smallRoot makes /srv/root with a shell, and 4 MB in small files that cannot be compressed.
const smallRoot = `mkdir -p /srv/root/many /srv/root/etc; cd /srv/root; echo old > etc/motd; ln -s usr/bin bin
for p in sh cat rm mkfifo; do cp -L --parents /usr/bin/$p $(ldd /usr/bin/$p | grep -o '/[^ ]*') .; done
head -c 4000000 /dev/urandom | split -b 20000 - many/`

// rootComesAlong moves a tree to a host that does not have its --rootfs.
func rootComesAlong(t *testing.T, s *fixture.Cluster) {
	on(t, s.Alpha, smallRoot)
	on(t, s.Beta, "rm -rf /srv/root") // an earlier move may have brought one
	runObedient(t, s, "app", "--rootfs", "/srv/root", "--volume", "/srv/data:/data", "--", "sh")
	obeys(t, s, s.Alpha, "app", "exec 4>/log; echo 0 >&4; echo kept > /data/file", "")
	finds(t, doctorAccepts(t, s, "app", "beta"), "GO root beta", "/srv/root")
	moveAndDie(t, s, "app", s.Beta)
	soon(t, s.Beta, "! test -e /var/lib/drover/workloads/app/root")

	for i, to := range []*cluster.Member{s.Beta, s.Alpha, s.Beta} {
		if sent := s.Move(t, "app", to.Name).Progress.WireBytes; (sent > 3e6) != (i == 0) {
			t.Errorf("move %d has sent %d bytes: only the first is to send the root", i+1, sent)
		}
		obeys(t, s, to, "app", fmt.Sprintf("echo %d >&4; rm /many/a%c", i+1, 'a'+i), "")
	}
	comesBack(t, s, s.Beta, "app", "cat /log")
	obeys(t, s, s.Beta, "app", "cat /log /data/file; echo /many/a[a-d]", "0 1 2 3 kept /many/ad")
	soon(t, s.Alpha, "test $(cat /srv/root/log) = 0 && test -e /srv/root/many/ab")
	s.Do(t, "rm", "--force", "app")
	soon(t, s.Beta, "! test -e /var/lib/drover/workloads/app/root && ! test -e /srv/root")
	soon(t, s.Beta, "grep 3 /var/lib/drover/roots/app/log")

	t.Log("a host that has the directory keeps it as it is")
	on(t, s.Beta, smallRoot+"; echo patched >> usr/bin/sh")
	runObedient(t, s, "changed", "--rootfs", "/srv/root", "--", "sh")
	obeys(t, s, s.Alpha, "changed", "echo new > /etc/motd", "")
	s.Move(t, "changed", "beta")
	obeys(t, s, s.Beta, "changed", "cat /etc/motd", "new")
	soon(t, s.Beta, "grep old /srv/root/etc/motd")
	s.Do(t, "rm", "--force", "changed")

	t.Log("a tree that takes only what is named goes on in that host's directory")
	runObedient(t, s, "local", "--no-find-volumes", "--rootfs", "/srv/root", "--", "sh")
	finds(t, doctorRefuses(t, s, "local", "beta"), "NO-GO root beta", "--accept stays:/srv/root")
	s.Do(t, "update", "local", "--accept", "stays:/srv/root")
	finds(t, doctorAccepts(t, s, "local", "beta"), "GO files beta", "/usr/bin/sh")
	s.Move(t, "local", "beta")
	obeys(t, s, s.Beta, "local", "echo here > /mark", "")
	soon(t, s.Beta, "test -s /srv/root/mark")
	hosttest.Run(t, s.Alpha.Host, "rm", "-r", "/srv/root")
	s.Move(t, "local", "alpha")
	obeys(t, s, s.Alpha, "local", "cat /mark", "here")
	s.Do(t, "rm", "--force", "local")
	on(t, s.Beta, "rm -r /srv/root")
}

// rootFromAnImageMoves starts trees from an image that only alpha has, and moves one.
func rootFromAnImageMoves(t *testing.T, s *fixture.Cluster) {
	on(t, s.Alpha, smallRoot+"; tar cf /srv/base.tar .")
	base, err := os.ReadFile(s.Alpha.Path("/srv/base.tar"))
	if err != nil {
		t.Fatal(err)
	}
	dir := s.Alpha.Path("/srv/image")
	config := func(i *v1.Image) {
		i.Config = v1.ImageConfig{
			Env: []string{"A=image", "B=image"}, WorkingDir: "/etc", User: "app", Entrypoint: []string{"sh", "-c"}, Cmd: []string{obedient},
		}
	}
	ocitest.Index(t, dir, ocitest.Image(t, dir, config, base,
		ocitest.Layer(t, ocitest.File("many/.wh..wh..opq", ""), ocitest.File("many/one", "")),
		ocitest.Layer(t, ocitest.File("etc/motd", "new\n"), ocitest.File("etc/passwd", "app:x:70:71::/home/app:\n"))))
	on(t, s.Alpha, "cd /srv; tar cf image.tar -C image .; head -c 100000 image.tar > torn.tar")

	s.Refuses(t, errs.Invalid, []string{"/srv/torn.tar", "cut short"}, "run", "torn", "--host", "alpha", "--rootfs", "/srv/torn.tar", "--", "sh")
	runObedient(t, s, "one", "--rootfs", "/srv/image.tar", "--env", "B=asked", "--user", "0", "--", "sh")
	s.Refuses(t, errs.Invalid, []string{"out of range"}, "run", "two", "--host", "alpha", "--user", "4294967296", "--", "sh")
	s.Refuses(t, errs.Invalid, []string{"no command"}, "run", "two", "--host", "alpha", "--rootfs", "/srv/root")
	s.Do(t, "run", "two", "--host", "alpha", "--rootfs", "/srv/image/")
	awaitOutput(t, s, "two", "ready")
	obeys(t, s, s.Alpha, "one", "echo more >> motd", "")
	for _, to := range []*cluster.Member{s.Beta, s.Alpha} {
		s.Move(t, "one", to.Name)
		obeys(t, s, to, "one", "cat motd; echo $A $B /many/*", "new more image asked /many/one")
	}
	s.Move(t, "two", "beta")
	obeys(t, s, s.Beta, "two", "cat motd; test -w motd || echo $HOME >> /dev/stdout", "new /home/app")
	s.Do(t, "rm", "--force", "one")
	s.Do(t, "rm", "--force", "two")
	soon(t, s.Alpha, "! ls -d /var/lib/drover/workloads/*/root")
	on(t, s.Alpha, "rm -r /srv/root /srv/image /srv/*.tar")
}
