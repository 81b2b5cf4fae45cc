package moves

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/worker/move/rules"
)

// dockerPoint is a process that is killed in the move of a container of docker. ends says that this ends the program
// whatever drover does, or the connection to it: docker stops its containers when it restarts, and one whose shim has died.
type dockerPoint struct {
	containerPoint
	ends bool
}

func (p dockerPoint) String() string { return "docker's " + p.containerPoint.String() }

// dockerVictims are what pgrep finds them by.
var dockerVictims = map[string]string{
	"dockerd": "-x dockerd", "containerd": "-x containerd", "shim": "-f '^[^ ]*containerd-shim-runc-v2'", "usher": "-f '^drover-seat usher'",
	"CRIU": "-x criu", "keeper": "-f '^drover keeper run'", "worker": "-f '^[^ ]*drover worker'",
}

func dockerPoints() (all []dockerPoint) {
	const source, target = migration.Source, migration.Target
	add := func(ends bool, on migration.Role, victims string, halts migration.Role, ops ...rules.Op) {
		for victim := range strings.FieldsSeq(victims) {
			for _, op := range ops {
				all = append(all, dockerPoint{containerPoint{on: on, victim: victim, halts: halts, before: op}, ends})
			}
		}
	}
	const waiting = "containerd usher CRIU keeper worker"
	add(false, target, waiting+" shim", source, rules.WriteFreeze)
	add(false, target, waiting+" shim", target, rules.WriteHeld, rules.LetRun)
	add(false, target, "dockerd containerd keeper worker", source, rules.Copy)
	add(false, target, "containerd keeper worker", target, rules.Accept, rules.TellReleased, rules.DropImages)
	add(false, source, "containerd keeper worker", source, rules.Copy, rules.WriteFreeze, rules.SendRest, rules.EndTree, rules.Leave)
	add(false, source, "dockerd shim restart", source, rules.EndTree)
	add(false, source, "dockerd restart", source, rules.Leave)
	add(false, target, "host", target, rules.WriteHeld, rules.Accept)
	add(false, source, "host", source, rules.EndTree)
	add(false, target, "restart", target, rules.Accept)
	add(true, target, "dockerd", source, rules.WriteFreeze)
	add(true, target, "dockerd", target, rules.WriteHeld, rules.LetRun)
	add(true, target, "dockerd shim", target, rules.Accept, rules.TellReleased, rules.DropImages)
	add(true, source, "dockerd shim", source, rules.Copy, rules.WriteFreeze, rules.SendRest)
	return all
}

func TestKillPointsOfDocker(t *testing.T) {
	points := choosePoints(t, dockerPoints(), 4)
	g := newGround(t, cluster.Options{Drover: haltingDrover(t), With: []string{"docker"}, Systemd: true})
	c := &struckContainer{ground: g, cleanup: t.Cleanup, home: g.Workers[0]}
	for _, m := range g.Workers {
		hosttest.Run(t, m.Host, "sh", "-ec", `for unit in docker containerd drover-worker; do mkdir -p /etc/systemd/system/$unit.service.d
			printf '[Unit]\nStartLimitIntervalSec=0\n[Service]\nRestartSec=1\n' > /etc/systemd/system/$unit.service.d/often.conf; done; systemctl daemon-reload`)
	}
	hosttest.StartDocker(t, "", g.Workers[0].Host, g.Workers[1].Host)
	hosttest.ImageOf(t, c.home.Host, "docker", "small", "/usr/bin/redis-server")
	hosttest.Run(t, c.home.Host, "sh", "-efc", "docker run -d --name db --restart always --stop-timeout 1 -p 6379:6379 -v data:/data small redis-server --protected-mode no")
	g.Do(t, "adopt", "db", "--container", "docker:db", "--host", c.home.Name, "--address", "10.77.0.60/24")
	c.connect(t)
	for _, p := range points {
		if !t.Run(p.String(), func(t *testing.T) { c.strikeDocker(t, p) }) {
			return
		}
	}
}

func (c *struckContainer) strikeDocker(t *testing.T, p dockerPoint) {
	hosts, halt, id := c.moveUntil(t, p.halts, p.before)
	switch on := hosts[p.on]; p.victim {
	case "host":
		if err := errors.Join(on.Kill(t.Context()), on.Boot(t.Context())); err != nil {
			t.Fatal(err)
		}
	case "restart": // by hand, which kills the tree
		hosttest.Run(t, on.Host, "sh", "-c", "docker restart --signal KILL db; docker start db; true")
		c.has(t, on, "", "pgrep --runstates R,S,D redis")
	default:
		hosttest.Run(t, on.Host, "sh", "-c", "kill -9 $(pgrep --oldest "+dockerVictims[p.victim]+")")
	}
	halt.letGo()
	c.end(t, id)
	for _, m := range c.Workers {
		hosttest.Run(t, m.Host, "systemctl", "start", "containerd", "docker")
	}
	c.has(t, c.home, "running always 1", "echo $(docker inspect db -f '{{.State.Status}} {{.HostConfig.RestartPolicy.Name}}') $(pgrep -c redis)")
	c.AwaitWorkload(t, "db", "drover follows the tree that docker has", func(w api.Workload) bool {
		return fmt.Sprint(w.Status.Pid) == fixture.Sh(t, c.home.Host, "pgrep redis || true")
	})
	if p.ends {
		c.connect(t)
	}
	c.count(t)
	c.has(t, c.home, "PONG", "ls -d /var/lib/docker/containers/*/hostname/ /var/lib/docker/drover-* 2>/dev/null; docker top db >/dev/null && redis-cli -h 10.77.0.60 ping")
	c.has(t, c.other(t, c.home.Name), "", `docker ps --all --quiet; pgrep -fl '^[^ ]*(redis|drover-seat|criu)'; grep -e /merged -e /keepers/ /proc/mounts
		nft list ruleset 2>/dev/null | grep 6379; ls -d /var/lib/docker/drover-* /run/drover/stand-in-* /run/drover/cgroup-* /sys/fs/cgroup/*/docker-* 2>/dev/null`)
}
