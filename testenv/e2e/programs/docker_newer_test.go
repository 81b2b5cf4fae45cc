package programs

import (
	"cmp"
	"flag"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/testenv/cluster"
	"drover/testenv/internal/fixture"
	"drover/testenv/rootfs"
)

var (
	newerDocker    = flag.Bool("newer-docker", false, "hosts with docker have that of Debian's next release")
	docker29       = flag.String("docker-29", "", "the worker, alpha or beta, that has docker 29, so that containers move between two releases")
	timeNamespaces = flag.Bool("time-namespaces", false, "docker's containers get a time namespace, as from docker 29.5 on; needs -newer-docker")
)

// extrasOfDocker29 returns cluster.Options.WithOn for -docker-29.
func extrasOfDocker29() map[string][]string {
	if *docker29 == "" {
		return nil
	}
	return map[string][]string{*docker29: {rootfs.NewerDocker}}
}

// giveDocker29 replaces one worker's dockerd, and returns settings with which both have the same image store. That worker
// gets the other's compose and docker-init, as docs/containers.md asks.
func giveDocker29(t *testing.T, s *fixture.Cluster, settings string) string {
	t.Helper()
	dockerd, err := rootfs.Dockerd29(t.Context(), t.Output())
	fixture.Check(t, err)
	for i, m := range s.Workers {
		if m.Name == *docker29 {
			on(t, m, "! pgrep dockerd")
			fixture.Check(t, m.Host.Install(dockerd, "/usr/sbin/dockerd"))
			for _, program := range []string{"/usr/libexec/docker/cli-plugins/docker-compose", "/usr/bin/docker-init"} {
				fixture.Check(t, m.Host.Install(s.Workers[1-i].Path(program), program))
			}
		}
		t.Log(m.Name, "has", on(t, m, "dockerd --version"))
	}
	return cmp.Or(settings, `{"features": {"containerd-snapshotter": false}}`)
}

// clockAhead is what alpha's containers have on their clocks beyond beta's. Test hosts share one kernel, so without it a
// tree that took its target's clock would not notice.
const clockAhead = 1000 * time.Hour

// giveTimeNamespaces puts a script before runc that adds a time namespace to each container, because Debian has no docker
// that does. Like docker, it sets no offsets on beta.
func giveTimeNamespaces(t *testing.T, s *fixture.Cluster) {
	t.Helper()
	ahead := `{"secs":` + strconv.Itoa(int(clockAhead.Seconds())) + `}`
	for m, offsets := range map[*cluster.Member]string{s.Alpha: `"timeOffsets":{"monotonic":` + ahead + `,"boottime":` + ahead + `},`, s.Beta: ""} {
		script := `#!/bin/sh
case " $* " in *" create "*) sed -i 's/{"type":"time"},\|,{"type":"time"}//; s/"namespaces":\[/` + offsets + `&{"type":"time"},/' config.json ;; esac
PATH=/usr/sbin:/usr/bin exec runc "$@"
`
		fixture.Check(t, os.WriteFile(m.Path("/usr/local/sbin/runc"), []byte(script), 0o755))
	}
}

// ownClock follows the monotonic clock of the container db from host to host.
type ownClock struct {
	last time.Duration
	at   time.Time // just before it was read
}

// goesOn fails unless db's processes and those of `docker exec` share a time namespace that is not their host's, and
// its clock has neither gone back nor jumped ahead since the last call. It does nothing without -time-namespaces.
func (c *ownClock) goesOn(t *testing.T, m *cluster.Member) {
	t.Helper()
	if !*timeNamespaces {
		return
	}
	at := time.Now()
	said := on(t, m, `docker exec db perl -e 'syscall(`+strconv.Itoa(unix.SYS_CLOCK_GETTIME)+`, 1, $t = "x" x 16) == 0 or die; printf "%s %d.%09ds", readlink "/proc/self/ns/time", unpack "qq", $t'`)
	execs, reading, _ := strings.Cut(said, " ")
	// A health check may end before it is looked at.
	trees := on(t, m, `for pid in $(docker top db -o pid | sed 1d); do readlink /proc/$pid/ns/time || true; done | sort -u`)
	if hosts := on(t, m, "readlink /proc/1/ns/time"); trees == hosts || trees != execs {
		t.Fatalf("%s has %s, its container %s, and docker exec %s", m.Name, hosts, trees, execs)
	}
	now, err := time.ParseDuration(reading)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("on %s it has %s, whose clock is at %s", m.Name, trees, now)
	if now < max(c.last, clockAhead) || c.last != 0 && now-c.last > time.Since(c.at) {
		t.Fatalf("its clock was at %s", c.last)
	}
	c.last, c.at = now, at
}
