package programs

import (
	"fmt"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/migration"
	"drover/internal/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
)

const (
	containerAddress = "10.77.0.60"
	redisInImage     = " small redis-server --protected-mode no --save '' --dir /data --appendonly yes --appendfsync no" // a slow one would be in its log
)

// containerStage has podman on its workers, and the image "small" on alpha.
func containerStage(t *testing.T, systemd bool) *stage {
	t.Helper()
	s := newStageOf(t, cluster.Options{With: []string{"podman"}, Systemd: systemd})
	hosttest.Image(t, s.alpha.Host, "small", "/usr/bin/redis-server", "/usr/bin/redis-cli", "/bin/sh", "/bin/cat", "/bin/rm",
		"/bin/mkdir", "/bin/sleep", "/bin/tail", "/etc/skel", "/etc/issue", "/etc/debian_version")
	return s
}

// on runs a script on a worker's host.
func on(t *testing.T, m *cluster.Member, script string) string {
	t.Helper()
	return hosttest.Run(t, m.Host, "sh", "-ec", script)
}

// hasNoContainer fails if anything of a container is left on a host.
func hasNoContainer(t *testing.T, m *cluster.Member) {
	t.Helper()
	if left := on(t, m, `podman ps --all --external --quiet; grep -e overlay-containers -e /merged -e /keepers/ -e /netns/ /proc/mounts || true
		ls -d /var/lib/containers/storage/drover-* /run/drover/stand-in-* /run/crun/* /run/runc/* 2>/dev/null || true`); left != "" {
		t.Errorf("%s still has:\n%s", m.Name, left)
	}
}

// answersPing fails unless the redis at containerAddress answers, once it has loaded its data.
func answersPing(t *testing.T, s *stage) {
	t.Helper()
	l := s.dialLine(t, containerAddress, "6379")
	hosttest.Eventually(t, "redis has loaded its data", func() bool {
		said, err := l.ask("PING")
		if said != "+PONG" && !strings.HasPrefix(said, "-LOADING") {
			t.Fatalf("it answers %q, %v", said, err)
		}
		return said == "+PONG"
	})
}

func awaitPolicy(t *testing.T, m *cluster.Member, want string) {
	t.Helper()
	hosttest.Eventually(t, "the restart policy on "+m.Name+" is "+want, func() bool {
		return on(t, m, "podman inspect db -f '{{.HostConfig.RestartPolicy}}'") == want
	})
}

// rollsBack moves db, and kills it on its target during probation.
func (s *stage) rollsBack(t *testing.T, to *cluster.Member) {
	t.Helper()
	killed := false
	back, err := s.Migrate(t.Context(), func(m api.Migration) {
		if m.Phase == migration.Released && !killed {
			killed = true
			on(t, to, "pid=$(podman inspect db -f '{{.State.Pid}}'); [ $pid -gt 1 ]; kill -9 $pid")
		}
	}, "db", to.Name, "--probation", "1m")
	if !killed || back.Phase != migration.RolledBack {
		t.Fatalf("the migration ended as %s, %v", back.Phase, err)
	}
	hasNoContainer(t, to)
}

func TestAContainerMovesAndPodmanKnowsIt(t *testing.T) {
	s := containerStage(t, true)
	on(t, s.alpha, `mkdir /srv/own; podman volume create --label team=shop data
		printf '\377key\n' | podman secret create key -; for s in word var; do echo $s | podman secret create $s -; done
		podman run -d --name db --secret key,uid=7,mode=400 --secret word --secret=var,type=env \
			--restart on-failure:7 --log-driver k8s-file -p 6379:6379 --sysctl net.core.somaxconn=777 \
			-v data:/data -v /srv/own:/own -v /etc/redis:/conf:ro --tmpfs /scratch`+redisInImage+`
		podman exec db sh -c 'rm -r /etc/issue /etc/skel; mkdir /etc/skel; for f in /etc/debian_version /new /data/f /own/f /dev/shm/f /scratch/f; do echo $f >> $f; done'`)
	on(t, s.beta, "echo other | podman secret create word -")
	// All that podman and the container say of it which a move must keep.
	const look = `podman inspect db -f '{{.Id}} {{.Image}} {{.ImageName}} {{.State.Status}} {{.NetworkSettings.IPAddress}} {{.NetworkSettings.MacAddress}}'
		podman top db pid comm seccomp capeff; podman logs db 2>&1; podman volume inspect data -f '{{.Labels}}'
		cat /var/lib/containers/storage/overlay-containers/*/userdata/shm/f
		podman exec db sh -c 'echo $var; cat /run/secrets/*'; stat -c %u:%a /var/lib/containers/storage/overlay-containers/*/userdata/secrets/*
		podman exec db sh -c 'echo /etc/* /etc/skel/.[a-z]* /conf/* /data/.[a-z]* /sys/firmware/*; cat /proc/1/cgroup /proc/keys /proc/sys/net/core/somaxconn \
			/etc/debian_version /new /data/f /own/f /dev/shm/f /scratch/f'`
	s.do(t, "adopt", "db", "--container", "podman:db", "--host", "alpha", "--address", containerAddress+"/24", "--volume", "/srv/own")
	// The server speaks first on this connection: that needs the host to remember where it is forwarded from.
	subscriber := s.dialLine(t, containerAddress, "6379")
	if _, err := subscriber.ask("SUBSCRIBE news"); err != nil {
		t.Fatal(err)
	}
	load := startLoad(t, zooProgram{clients: 2, connect: redisClient}, s, containerAddress)
	for i, from := range s.Workers {
		to, want := s.Workers[1-i], on(t, from, look)
		s.move(t, "db", to.Name)
		load.goesOn(t)
		if got := on(t, to, look); got != want {
			t.Fatalf("on %s:\n%s\non %s:\n%s", from.Name, want, to.Name, got)
		}
		hasNoContainer(t, from)
		awaitPolicy(t, to, "{on-failure 7}")
		on(t, to, "podman exec db sh -c 'echo "+to.Name+" >> /new; echo out > /proc/1/fd/1; echo err > /proc/1/fd/2; redis-cli publish news "+to.Name+"'")
		for line := ""; line != to.Name+"\r\n"; {
			var err error
			if line, err = subscriber.in.ReadString('\n'); err != nil {
				t.Fatal(err)
			}
		}
		hosttest.Eventually(t, "podman logs has both streams", func() bool {
			return on(t, to, "podman logs db 2>/dev/null | grep -cx out || true; podman logs db 2>&1 >/dev/null | wc -l") == fmt.Sprint(i+1, "\n", i+1)
		})
	}
	if left := on(t, s.beta, "podman volume ls --quiet; ls /srv"); left != "" {
		t.Errorf("beta still has the volumes %s", left)
	}
	if left := on(t, s.beta, "podman secret inspect --showsecret -f '{{.SecretData}}' $(podman secret ls --quiet)"); left != "other" {
		t.Errorf("beta has the secrets %q", left)
	}
	load.end(t)
	if code := on(t, s.alpha, "podman stop db >/dev/null; podman inspect db -f '{{.State.Status}} {{.State.ExitCode}}'"); code != "exited 0" {
		t.Errorf("after podman stop it is %s", code)
	}
	s.awaitState(t, "db", workload.Exited)
	s.do(t, "rm", "db")
	if text := on(t, s.alpha, "podman start db >/dev/null; podman exec db cat /new /data/f"); text != "/new\nbeta\nalpha\n/data/f" {
		t.Errorf("started again, it has %q", text)
	}
	s.containerMovesCold(t)
}

func TestAContainerThatCannotMoveStaysAsItIs(t *testing.T) {
	s := containerStage(t, false)
	adopt := func(name string) []string {
		return []string{"adopt", name, "--container", "podman:" + name, "--host", "alpha"}
	}
	s.refuses(t, errs.NotFound, []string{"no container db"}, adopt("db")...)
	on(t, s.alpha, "podman run -d --name writer --network none -v /srv:/srv small sleep inf")
	s.refuses(t, errs.Refused, []string{"may write this host's /srv"}, adopt("writer")...)

	const publish = "--ip 10.88.0.9 -p 6379:6379 -v data:/data"
	on(t, s.alpha, "podman run -d --name db --runtime runc --restart always "+publish+redisInImage)
	const state = "podman inspect db -f '{{.State.Status}} {{.State.Pid}} {{.RestartCount}}'"
	before := on(t, s.alpha, state)
	s.do(t, adopt("db")...)
	s.refuses(t, errs.Refused, []string{"left stopped"}, "checkpoint", "db", "--dir", "/root/db", "--final-state", "stopped")
	s.refuses(t, errs.Refused, []string{"left stopped"}, "migrate", "db", "--to", "beta", "--source-final-state", "stopped")

	s.rollsBack(t, s.beta)
	awaitPolicy(t, s.alpha, "{always 0}")

	on(t, s.beta, "podman run -d --name db "+publish+" small sleep inf")
	on(t, s.alpha, "podman exec -d db sleep inf")
	if _, err := s.dialLine(t, strings.Split(s.alpha.Options.Address, "/")[0], "6379").ask("PING"); err != nil {
		t.Fatal(err)
	}
	s.refuses(t, errs.Refused, []string{
		"exec session", "1 connection ends", "a container db here already", "volume data belongs to", "address 10.88.0.9", "port 6379 is taken",
	}, "migrate", "db", "--to", "beta")
	if now := on(t, s.alpha, state); now != before {
		t.Errorf("the container was %s and is %s", before, now)
	}
}
