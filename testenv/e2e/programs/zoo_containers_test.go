package programs

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// zooContainers are the options of `podman run` and `docker run` for those of the zoo's programs that also move in containers. What
// they write outside these volumes is in the writable layer.
var zooContainers = map[string]string{
	"redis":     "-p 6379:6379 -v redis:/var/lib/redis",
	"nginx":     "-p 80:80",
	"postgres":  "-p 5432:5432 -v postgres:/var/lib/postgresql",
	"apache":    "-p 80:80",
	"memcached": "-p 11211:11211",
	"node":      "-p 8080:8080",
	"php":       "-p 8080:8080",
	"sqlite":    "-p 8080:8080 -v shop:/srv/shop",
	"python":    "-p 8080:8080",
}

// zooImage writes the archive of an image with what these programs need of a host's Debian packages.
const zooImage = `cd /; mkdir -p /tmp/empty/run/lock /tmp/empty/tmp; chmod 1777 /tmp/empty/tmp
	programs=$(which redis-server nginx apache2 apache2ctl memcached node php python3 perl pg_ctlcluster runuser sh locale getent
		dpkg -L coreutils | grep /usr/bin/; echo /usr/bin/php* /usr/lib/postgresql/*/bin/postgres /usr/lib/postgresql/*/bin/pg_c*)
	modules=$(find usr/lib/php usr/lib/python3.*/lib-dynload usr/lib/*/security -name '*.so')
	files="$programs $(ldd $programs $modules 2>/dev/null | grep -o ' /[^ :]* ' | sed 's|^ /lib/|/usr/lib/|' | sort -u)"
	find $files $(realpath $files) bin sbin lib lib64 etc srv var/run var/lock var/www var/lib/php usr/lib64 usr/lib/*/ld-linux* \
		var/l[io][bg]/redis var/l[io][bg]/nginx var/l[io][bg]/postgresql var/l[io][bg]/apache2 usr/share/postgresql* usr/*/apache2 usr/*/php \
		usr/lib/python3.* usr/lib/locale usr/lib/*/security usr/lib/*/perl* usr/share/perl* usr/share/nodejs usr/share/zoneinfo \
		usr/lib/nginx usr/share/nginx usr/lib/postgresql/*/lib |
		sed 's|^/||' | grep -v '^lib64/' | sort -u | tar -c --no-recursion -T - -C /tmp/empty run run/lock tmp`

// moveZooInContainers is moveZoo for containers of a manager. Only the first host has their image.
func moveZooInContainers(t *testing.T, manager string, chosen []zooProgram, rounds int) (rows []string) {
	chosen = slices.DeleteFunc(slices.Clone(chosen), func(p zooProgram) bool { return zooContainers[p.name] == "" })
	if len(chosen) == 0 {
		return nil
	}
	s := newClusterOf(t, cluster.Options{With: slices.Concat(zooExtras, []string{manager}), Systemd: manager == "docker"})
	if manager == "docker" {
		hosttest.StartDocker(t, "", s.Alpha.Host, s.Beta.Host)
	}
	for _, p := range chosen {
		on(t, s.Alpha, p.configure+"\n"+p.prepare)
	}
	on(t, s.Alpha, zooImage+" | "+manager+" import - zoo")
	for i, p := range chosen {
		figures := "FAILED | |"
		t.Run(p.name, func(t *testing.T) { figures = p.movesInContainer(t, s, manager, fmt.Sprint("10.77.0.", 100+i), rounds) })
		rows = append(rows, fmt.Sprintf("| %s | `%s` | all its files | %s |", p.name, zooContainers[p.name], figures))
	}
	return rows
}

func (p zooProgram) movesInContainer(t *testing.T, s *fixture.Cluster, manager, address string, rounds int) string {
	hosttest.Run(t, s.Alpha.Host, append(strings.Fields(manager+" run -d --name "+p.name+" "+zooContainers[p.name]+" zoo"), p.command...)...)
	t.Cleanup(func() { s.Ask(t, "rm", "--force", p.name) })
	defer func() {
		if t.Failed() {
			t.Log(on(t, s.Alpha, manager+" logs --tail 20 "+p.name+" 2>&1 || true"))
		}
	}()
	s.Do(t, "adopt", p.name, "--container", manager+":"+p.name, "--host", "alpha", "--address", address+"/24")
	load := startLoad(t, p, s, address)
	var frozen []time.Duration
	for i := range 2 * rounds {
		to := s.Workers[(i+1)%2]
		frozen = append(frozen, p.move(t, s, to.Name).Blackout)
		load.goesOn(t)
		on(t, to, manager+" exec "+p.name+" true")
		on(t, s.Workers[i%2], "! "+manager+" container inspect "+p.name)
	}
	answers, longest := load.end(t)
	return fmt.Sprintf("%d | %d to %d | %d", answers, slices.Min(frozen).Milliseconds(), slices.Max(frozen).Milliseconds(), longest.Milliseconds())
}

// moveContainerKinds moves a redis there and back with both runtimes, both cgroup managers and every network mode.
func moveContainerKinds(t *testing.T) {
	kinds := []string{
		"--runtime runc --network host", "--runtime runc -p 6379:6379", "--network host --restart unless-stopped", "--network none",
		"-p 6379:6379 --read-only --rm -i", "-p " + containerAddress + ":6379:6379 --user 999 --cap-drop all --security-opt no-new-privileges",
		"-p 6379:6379 --security-opt seccomp=unconfined --health-cmd 'redis-cli ping' --health-interval 1h",
	}
	t.Run("flows", moveContainerFlows)
	t.Run("segment", moveContainerSegment)
	t.Run("units", moveContainerUnits)
	t.Run("tail", moveTail)
	for _, manager := range []string{"cgroupfs", "systemd"} {
		t.Run(manager, func(t *testing.T) {
			s := podmanCluster(t, manager == "systemd")
			for _, kind := range kinds {
				t.Run(kind, func(t *testing.T) { movesContainer(t, s, kind) })
			}
		})
	}
}

func movesContainer(t *testing.T, s *fixture.Cluster, options string) {
	on(t, s.Alpha, "ip address replace "+containerAddress+"/24 dev eth0; podman run -d --name db -v /data "+options+redisInImage)
	defer func() {
		s.Ask(t, "rm", "--force", "db")
		for _, m := range s.Workers {
			on(t, m, "podman rm --force --ignore --time 0 db")
		}
	}()
	s.Do(t, "adopt", "db", "--container", "podman:db", "--host", "alpha", "--address", containerAddress+"/24")
	ask := func(int) error { return nil }
	if options != "--network none" {
		ask = redisClient(t, s, containerAddress, 0)
	}
	for i, from := range s.Workers {
		to := s.Workers[1-i]
		t.Log("it stood still for", s.Move(t, "db", to.Name).Blackout)
		if err := wants(i+1, on(t, to, "podman exec db redis-cli incr moves"), ask(i+1)); err != nil {
			t.Fatal(err)
		}
		hasNoContainer(t, from)
		if strings.Contains(options, "--health-cmd") && to.Options.Systemd {
			hosttest.Eventually(t, "its health check has run by its timer", func() bool {
				return on(t, to, `ls /var/lib/containers/storage/overlay-containers/*/userdata | grep drover-health || true
					systemctl list-units --state running --no-legend '*.service' | grep healthcheck || true
					podman inspect db -f '{{.State.Health.Status}} {{.Config.Healthcheck.Interval}}'`) == "healthy 1h0m0s"
			})
		}
	}
}
