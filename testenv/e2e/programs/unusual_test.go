package programs

import (
	"flag"
	"strconv"
	"strings"
	"testing"

	"drover/internal/errs"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

var pipes = flag.Int("pipes", 2500, "how many pipes the program of TestManyPipesAndDeepPathsMove has, beside 1,100 FIFOs")

// plumber has each pipe's number in that pipe. At each SIGUSR1 it writes to /data/sound how many of them are right.
const plumber = `import os, resource, signal, sys
resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
def fifo(n):
    os.mkfifo("/data/fifo%d" % n)
    return (os.open("/data/fifo%d" % n, os.O_RDWR),) * 2
pipes = [os.pipe() for _ in range(int(sys.argv[1]))] + [fifo(n) for n in range(1100)]
for n, (r, w) in enumerate(pipes):
    os.write(w, b"%d" % n)
def count(*_):
    right = 0
    for n, (r, w) in enumerate(pipes):
        os.write(w, b"!")
        right += os.read(r, 99) == b"%d!" % n
        os.write(w, b"%d" % n)
    print(right, file=open("/data/sound", "w"), flush=True)
signal.signal(signal.SIGUSR1, count)
count()
while True:
    signal.pause()
`

func TestManyPipesAndDeepPathsMove(t *testing.T) {
	s := newCluster(t)
	on(t, s.Alpha, `mkdir -p /srv/plumber; cd /srv/plumber; mkdir -p $(for i in $(seq 40); do printf '%0250d/' $i; done)
		find . -mindepth 40 -type d -execdir sh -c 'echo deep > "$0/leaf"' {} \; ; touch -d 2400-01-01Z late`)
	s.Do(t, "run", "plumber", "--host", "alpha", "--volume", "/srv/plumber:/data", "--", "python3", "-c", plumber, strconv.Itoa(*pipes))
	allRight := "grep -qx " + strconv.Itoa(*pipes+1100) + " /srv/plumber/sound"
	soon(t, s.Alpha, allRight)
	isWholeOn := func(m *cluster.Member) {
		t.Helper()
		on(t, m, "rm /srv/plumber/sound; kill -USR1 "+strconv.Itoa(pidOfProgram(t, m)))
		soon(t, m, allRight)
		if files := on(t, m, `cd /srv/plumber; find . -name leaf -execdir cat {} \; ; date -ur late +%F`); files != "deep\n2400-01-01" {
			t.Errorf("%s has %q", m.Name, files)
		}
	}
	t.Log("paused for", s.Move(t, "plumber", "beta").Blackout)
	isWholeOn(s.Beta)
	s.Do(t, "checkpoint", "plumber", "--dir", "/srv/checkpoint", "--final-state", "running")
	s.Do(t, "protect", "plumber")
	powerOff(t, s.Beta)
	s.AwaitSilent(t, "beta")
	s.Do(t, "recover", "plumber", "--off", "beta", "--reason", "a test has switched it off")
	isWholeOn(s.Alpha)
}

// pidOfProgram returns the only python3 on a host.
func pidOfProgram(t *testing.T, m *cluster.Member) int {
	t.Helper()
	pid, err := strconv.Atoi(on(t, m, "pgrep -x python3"))
	fixture.Check(t, err)
	return pid
}

func TestAProgramThatRemembersInodesMovesCold(t *testing.T) {
	s := newCluster(t)
	s.Do(t, "run", "mail", "--host", "alpha", "--address", "10.77.0.65/24", "--", "perl", "-e", `$0 = "dovecot"; sleep`)
	soon(t, s.Alpha, "pgrep -x dovecot")
	s.Refuses(t, errs.Refused, []string{"remembers the inodes"}, "migrate", "mail", "--to", "beta")
	if m := s.Move(t, "mail", "beta", "--fallback", "cold"); !m.Options.IsCold() {
		t.Error("it has moved live")
	}
	fails(t, s, []string{"remembers the inodes"}, "protect", "mail", "--auto", "--hold-output")
	s.Do(t, "protect", "mail")
}

func TestAContainerWhoseImageWasDroppedMovesAndGetsPoints(t *testing.T) {
	s := dockerCluster(t, containerdStore)
	on(t, s.Alpha, `docker run -d --name db small sh -c 'rm /etc/issue; echo own > /own; exec redis-server --save ""'`)
	s.Do(t, "adopt", "db", "--container", "docker:db", "--host", "alpha")
	// A build does the same to an image whose name it takes.
	on(t, s.Alpha, `for socket in /run/containerd/containerd.sock /run/docker/containerd/containerd.sock; do
			test ! -S $socket || ctr -a $socket -n moby images rm --sync docker.io/library/small:latest
		done; ! docker image inspect "$(docker inspect db -f '{{.Image}}')"`)
	hosttest.Eventually(t, "redis answers", func() bool {
		return strings.Contains(on(t, s.Alpha, "docker exec db redis-cli set kept yes || true"), "OK")
	})
	isWholeOn := func(m *cluster.Member) {
		t.Helper()
		if has := on(t, m, `docker exec db sh -c 'redis-cli get kept; cat /own; test ! -e /etc/issue -a -s /etc/debian_version'`); has != "yes\nown" {
			t.Errorf("on %s it has %q", m.Name, has)
		}
	}
	s.Do(t, "protect", "db")
	s.Do(t, "drill", "db")
	s.Move(t, "db", "beta")
	isWholeOn(s.Beta)
	s.Move(t, "db", "alpha")
	isWholeOn(s.Alpha)
	on(t, s.Alpha, "docker restart db; docker exec db cat /own")
}
