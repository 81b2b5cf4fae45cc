package moves

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/worker/move/rules"
)

// containerPoint is a process that is killed in the move of a container, before an op of one of the two hosts.
type containerPoint struct {
	on      migration.Role
	victim  string
	halts   migration.Role
	before  rules.Op
	quadlet bool
}

func (p containerPoint) String() string {
	kind := "container"
	if p.quadlet {
		kind = "Quadlet's container"
	}
	return fmt.Sprintf("%s, %s's %s before %s: %s", kind, p.on, p.victim, p.halts, p.before)
}

// containerVictims are what pgrep finds them by. Each host has one container at most.
var containerVictims = map[string]string{
	"podman": "-f '^podman container restore'", "conmon": "-x conmon", "runtime": "-f '^/usr/bin/crun .*restore'",
	"stand-in": "-f '^criu swrk'", "CRIU": "--parent $(pgrep -of '^criu swrk')", "keeper": "-f '^drover keeper run'",
}

func containerPoints(quadlet bool) (all []containerPoint) {
	const source, target = migration.Source, migration.Target
	add := func(on migration.Role, victims string, halts migration.Role, ops ...rules.Op) {
		for victim := range strings.FieldsSeq(victims) {
			for _, op := range ops {
				all = append(all, containerPoint{on, victim, halts, op, quadlet})
			}
		}
	}
	const waiting = "podman conmon runtime stand-in CRIU keeper worker"
	add(target, waiting, source, rules.WriteFreeze)
	add(target, waiting, target, rules.WriteHeld, rules.LetRun)
	add(target, "keeper worker", source, rules.Copy)
	add(target, "keeper worker", target, rules.Accept, rules.TellReleased, rules.DropImages)
	add(source, "keeper worker", source, rules.Copy, rules.WriteFreeze, rules.SendRest, rules.EndTree, rules.Leave)
	add(source, "conmon", source, rules.SendRest, rules.EndTree)
	add(target, "host", target, rules.WriteHeld, rules.Accept)
	add(source, "host", source, rules.EndTree)
	add(source, "restart", source, rules.EndTree, rules.Leave)
	add(target, "restart", target, rules.Accept) // later, its client would see it end
	return all
}

func TestKillPointsOfAContainer(t *testing.T) { strikeContainer(t, false) }

func TestKillPointsOfAQuadletContainer(t *testing.T) { strikeContainer(t, true) }

func strikeContainer(t *testing.T, quadlet bool) {
	points := choosePoints(t, containerPoints(quadlet), 4)
	c := newStruckContainer(t, quadlet)
	for _, p := range points {
		if !t.Run(p.String(), func(t *testing.T) { c.strike(t, p) }) {
			return
		}
	}
}

// struckContainer is a redis in a container that its manager would start again, and one connection to it.
type struckContainer struct {
	*ground
	cleanup func(func()) // of the ground
	home    *cluster.Member
	count   func(t *testing.T) // fails unless the same redis answers over the same connection
}

func newStruckContainer(t *testing.T, quadlet bool) *struckContainer {
	g := newGround(t, cluster.Options{Drover: haltingDrover(t), With: []string{"podman"}, Systemd: quadlet})
	c := &struckContainer{ground: g, cleanup: t.Cleanup, home: g.Workers[0]}
	hosttest.Image(t, c.home.Host, "small", "/usr/bin/redis-server")
	start := "podman run -d --name db --restart always -p 6379:6379 -v data:/data small redis-server --protected-mode no"
	if quadlet {
		start = `mkdir -p /etc/containers/systemd; printf '%s\n' [Container] ContainerName=db Image=localhost/small PublishPort=6379:6379 \
			Volume=data:/data 'Exec=redis-server --protected-mode no' [Service] Restart=always [Install] WantedBy=multi-user.target \
			> /etc/containers/systemd/db.container; systemctl daemon-reload; systemctl start db`
	}
	hosttest.Run(t, c.home.Host, "sh", "-efc", start)
	g.Do(t, "adopt", "db", "--container", "podman:db", "--host", c.home.Name, "--address", "10.77.0.60/24")
	c.connect(t)
	return c
}

// connect makes a new connection, which lasts as long as the ground.
func (c *struckContainer) connect(t *testing.T) {
	hosttest.Eventually(t, "redis listens", func() bool {
		soon, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		conn, err := c.Client.Dial(soon, "tcp", "10.77.0.60:6379")
		if err != nil {
			return false
		}
		c.cleanup(func() { conn.Close() })
		in, n, key := bufio.NewReader(conn), 0, conn.LocalAddr()
		c.count = func(t *testing.T) {
			n++
			_ = conn.SetDeadline(time.Now().Add(hosttest.Patience)) // the read says what is wrong
			_, _ = fmt.Fprintf(conn, "INCR %s\r\n", key)
			if answer, err := in.ReadString('\n'); answer != fmt.Sprintf(":%d\r\n", n) {
				t.Fatalf("answer %d is %q, %v", n, answer, err)
			}
		}
		return true
	})
	c.count(t)
}

// moveUntil begins a move that halts at a point, and returns its hosts.
func (c *struckContainer) moveUntil(t *testing.T, halts migration.Role, before rules.Op) (map[migration.Role]*cluster.Member, *halt, migration.ID) {
	hosts := map[migration.Role]*cluster.Member{migration.Source: c.home, migration.Target: c.other(t, c.home.Name)}
	halt := c.halt(t, hosts[halts], halts, before)
	m := fixture.Decode[api.Migration](t, c.Cluster, append([]string{"migrate", "db", "--to", hosts[migration.Target].Name, "--detach"}, quick...)...)
	if !halt.reached(nil) {
		t.Fatalf("the move has not come so far: %s", c.AwaitEnd(t, m.ID).Reason)
	}
	return hosts, halt, m.ID
}

// end waits for the end of a move, and checks its evidence.
func (c *struckContainer) end(t *testing.T, id migration.ID) {
	c.mend(t)
	m := c.AwaitEnd(t, id)
	if m.Phase == migration.Done {
		c.home = c.other(t, c.home.Name)
	}
	t.Log(m.Phase, m.Reason)
	c.proved(t, id)
}

func (c *struckContainer) strike(t *testing.T, p containerPoint) {
	hosts, halt, id := c.moveUntil(t, p.halts, p.before)
	var err error
	switch on := hosts[p.on]; p.victim {
	case "worker":
		if p.quadlet {
			hosttest.Run(t, on.Host, "sh", "-c", "systemctl reset-failed drover-worker; systemctl kill --kill-whom main -s KILL drover-worker")
			break
		}
		err = on.Daemon.Kill(t.Context())
	case "host":
		err = errors.Join(on.Kill(t.Context()), on.Boot(t.Context()))
	case "restart": // by hand, which kills the tree
		hosttest.Run(t, on.Host, "sh", "-c", "podman restart --time 0 db; podman start db; systemctl start db; true")
		c.has(t, on, "", "pgrep --runstates R,S,D redis")
	default:
		hosttest.Run(t, on.Host, "sh", "-c", "kill -9 $(pgrep --oldest "+containerVictims[p.victim]+")")
	}
	if err != nil {
		t.Fatal(err)
	}
	if p.victim == "runtime" && p.before == rules.LetRun && *chaosRounds == 0 { // a copy that is killed after its release takes the connection along
		c.has(t, hosts[p.on], "", "pgrep "+containerVictims["stand-in"])
	}
	halt.letGo()
	c.end(t, id)
	c.count(t)
	if p.quadlet {
		c.has(t, c.home, "active\nalways\n0", "for p in ActiveState Restart NRestarts DropInPaths; do systemctl show -P $p db; done")
	} else {
		c.has(t, c.home, "running always 0", "podman inspect db -f '{{.State.Status}} {{.HostConfig.RestartPolicy.Name}} {{.RestartCount}}'")
	}
	c.has(t, c.home, "", "ls -d /var/lib/containers/storage/overlay-containers/*/userdata/winsz/ 2>/dev/null")
	c.has(t, c.other(t, c.home.Name), "", `podman ps --all --external --quiet; pgrep -l 'redis|conmon|crun|criu'
		grep -e overlay-containers -e /merged -e /keepers/ -e /netns/ /proc/mounts; nft list ruleset | grep 6379
		ls -d /var/lib/containers/storage/drover-* /run/drover/stand-in-* /run/crun/* /sys/fs/cgroup/*/libpod-* \
			/sys/fs/cgroup/*/db.service /etc/containers/systemd/db.container 2>/dev/null`)
}

// has returns when a script prints what is wanted.
func (*struckContainer) has(t *testing.T, m *cluster.Member, want, script string) {
	t.Helper()
	last := want
	hosttest.Eventually(t, fmt.Sprintf("%s has %q", m.Name, want), func() bool {
		got := hosttest.Run(t, m.Host, "sh", "-c", script+"\ntrue")
		if got != last && got != want {
			t.Logf("%s has %s", m.Name, got)
		}
		last = got
		return got == want
	})
}
