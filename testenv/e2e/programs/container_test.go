package programs

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

const (
	containerAddress = "10.77.0.60"
	redisInImage     = " small redis-server --protected-mode no --save '' --dir /data --appendonly yes --appendfsync no" // a slow one would be in its log
)

// podmanCluster has podman on its workers, and the image "small" on alpha.
func podmanCluster(t *testing.T, systemd bool) *fixture.Cluster {
	t.Helper()
	s := newClusterOf(t, cluster.Options{With: []string{"podman"}, Systemd: systemd})
	hosttest.Image(t, s.Alpha.Host, "small", "/usr/bin/redis-server", "/usr/bin/redis-cli", "/bin/sh", "/bin/cat", "/bin/rm",
		"/bin/mkdir", "/bin/sleep", "/bin/tail", "/etc/skel", "/etc/issue", "/etc/debian_version")
	return s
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
func answersPing(t *testing.T, s *fixture.Cluster) {
	t.Helper()
	l := dialLine(t, s, containerAddress, "6379")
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
func rollsBack(t *testing.T, s *fixture.Cluster, to *cluster.Member) {
	t.Helper()
	failsProbation(t, s, "db", to, func() { on(t, to, "pid=$(podman inspect db -f '{{.State.Pid}}'); [ $pid -gt 1 ]; kill -9 $pid") })
	hasNoContainer(t, to)
}

func TestAContainerMovesAndPodmanKnowsIt(t *testing.T) {
	s := podmanCluster(t, true)
	on(t, s.Alpha, `mkdir /srv/own; podman volume create --label team=shop data
		printf '\377key\n' | podman secret create key -; for s in word var; do echo $s | podman secret create $s -; done
		podman run -d --name db --secret key,uid=7,mode=400 --secret word --secret=var,type=env \
			--restart on-failure:7 --log-driver k8s-file -p 6379:6379 --sysctl net.core.somaxconn=777 \
			-v data:/data -v /srv/own:/own -v /etc/redis:/conf:ro --tmpfs /scratch`+redisInImage+`
		podman exec db sh -c 'rm -r /etc/issue /etc/skel; mkdir /etc/skel; for f in /etc/debian_version /new /data/f /own/f /dev/shm/f /scratch/f; do echo $f >> $f; done'`)
	on(t, s.Beta, "echo other | podman secret create word -")
	// All that podman and the container say of it which a move must keep.
	const look = `podman inspect db -f '{{.Id}} {{.Image}} {{.ImageName}} {{.State.Status}} {{.NetworkSettings.IPAddress}} {{.NetworkSettings.MacAddress}}'
		podman top db pid comm seccomp capeff; podman logs db 2>&1; podman volume inspect data -f '{{.Labels}}'
		cat /var/lib/containers/storage/overlay-containers/*/userdata/shm/f
		stat -c %u:%a /var/lib/containers/storage/overlay-containers/*/userdata/secrets/*
		podman exec db sh -ec 'echo $var; cat /run/secrets/*; echo /etc/* /etc/skel/.[a-z]* /conf/* /data/.[a-z]* /sys/firmware/*; cat /proc/1/cgroup /proc/keys /proc/sys/net/core/somaxconn \
			/etc/debian_version /new /data/f /own/f /dev/shm/f /scratch/f'`
	s.Do(t, "adopt", "db", "--container", "podman:db", "--host", "alpha", "--address", containerAddress+"/24", "--volume", "/srv/own")
	s.Refuses(t, errs.Refused, []string{"secret word has other content"}, "migrate", "db", "--to", "beta")
	on(t, s.Beta, "touch /etc/redis/never-opened")
	s.Do(t, "update", "db", "--accept", "secret:word")
	s.Refuses(t, errs.Refused, []string{"/etc/redis, which differs"}, "migrate", "db", "--to", "beta")
	on(t, s.Beta, "rm /etc/redis/never-opened")
	// The server speaks first on this connection: that needs the host to remember where it is forwarded from.
	subscriber := dialLine(t, s, containerAddress, "6379")
	if _, err := subscriber.ask("SUBSCRIBE news"); err != nil {
		t.Fatal(err)
	}
	load := startLoad(t, zooProgram{clients: 2, connect: redisClient}, s, containerAddress)
	for i, from := range s.Workers {
		to, want := s.Workers[1-i], on(t, from, look)
		s.Move(t, "db", to.Name)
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
	if left := on(t, s.Beta, "podman volume ls --quiet; ls /srv"); left != "" {
		t.Errorf("beta still has the volumes %s", left)
	}
	if left := on(t, s.Beta, "podman secret inspect --showsecret -f '{{.SecretData}}' $(podman secret ls --quiet)"); left != "other" {
		t.Errorf("beta has the secrets %q", left)
	}
	load.end(t)
	if code := on(t, s.Alpha, "podman stop db >/dev/null; podman inspect db -f '{{.State.Status}} {{.State.ExitCode}}'"); code != "exited 0" {
		t.Errorf("after podman stop it is %s", code)
	}
	s.AwaitState(t, "db", workload.Exited)
	s.Do(t, "rm", "db")
	if text := on(t, s.Alpha, "podman start db >/dev/null; podman exec db cat /new /data/f"); text != "/new\nbeta\nalpha\n/data/f" {
		t.Errorf("started again, it has %q", text)
	}
	containerMovesCold(t, s)
	changedVolumesKeepTheirFiles(t, s)
}

// changedVolumesKeepTheirFiles replaces the container on beta, which has brought the volume data, by ones with other volumes.
func changedVolumesKeepTheirFiles(t *testing.T, s *fixture.Cluster) {
	for i, c := range []struct{ volumes, mode string }{{"-v cache:/cache -v data:/data", "cold"}, {"-v cache:/cache --tmpfs /data", "live"}} {
		from, to := s.Workers[1-i], s.Workers[i]
		on(t, from, "podman rm --force db")
		s.AwaitState(t, "db", workload.Exited)
		on(t, from, "podman run -d --name db -p 6379:6379 -v /srv/own:/own "+c.volumes+redisInImage+"\npodman exec db sh -c 'echo cache >/cache/f'")
		s.AwaitState(t, "db", workload.Running)
		s.Move(t, "db", to.Name, "--mode", c.mode)
		if got := on(t, to, "cat $(podman volume inspect -f '{{.Mountpoint}}/f' cache data)"); got != "cache\n/data/f" {
			t.Fatalf("after a %s move, cache and data have %q", c.mode, got)
		}
	}
}

// A podman that is killed between setting up a container's network and recording that keeps the address.
func TestAdviceFreesAnAddressThatPodmanHasKept(t *testing.T) {
	s := podmanCluster(t, true)
	const address = " --ip 10.88.5.1"
	startAndDie := func(m *cluster.Member, name string) {
		on(t, m, `mkdir /root/dying; cd /root/dying
			printf '#!/bin/sh\n/usr/lib/podman/netavark "$@"\ncase "$*" in *setup*) kill -9 $PPID; esac\n' > netavark; chmod +x netavark
			printf '[engine]\nhelper_binaries_dir = ["/root/dying", "/usr/lib/podman"]\n' > conf
			if CONTAINERS_CONF_OVERRIDE=$PWD/conf podman start `+name+`; then exit 1; fi`)
	}
	follow := func(m *cluster.Member, all ...string) {
		t.Helper()
		for _, advice := range all {
			look := regexp.MustCompile("`(podman ps .*)` on " + m.Name + " .*`systemctl reboot`").FindStringSubmatch(advice)
			if look == nil {
				t.Fatalf("the advice is: %s", advice)
			}
			on(t, m, `found=$(`+look[1]+` -q); [ -z "$found" ]`)
		}
		powerOff(t, m)
		powerOn(t, m)
		s.AwaitUp(t, m.Name)
	}
	on(t, s.Alpha, "podman run -d --name db -p 6379:6379 -v data:/data"+address+redisInImage)
	s.Do(t, "adopt", "db", "--container", "podman:db", "--host", "alpha", "--address", containerAddress+"/24")
	s.Do(t, "stop", "db")
	startAndDie(s.Alpha, "db")
	refusal := s.Refuses(t, errs.Failed, []string{"already allocated"}, "start", "db")
	follow(s.Alpha, refusal.Complaint, s.AwaitProblem(t, reason.WorkloadCrashed, "db").Command)
	s.Do(t, "start", "db")
	answersPing(t, s)

	// On a target, the address outlasts its container.
	hosttest.Image(t, s.Beta.Host, "other", "/bin/sleep")
	on(t, s.Beta, "podman create --name other"+address+" other sleep 1000")
	startAndDie(s.Beta, "other")
	on(t, s.Beta, "podman rm other")
	refusal = s.Refuses(t, errs.Aborted, []string{"already allocated"}, "migrate", "db", "--to", "beta")
	answersPing(t, s)
	follow(s.Beta, refusal.Complaint)
	s.Move(t, "db", "beta")
	answersPing(t, s)
}

func TestAContainerThatCannotMoveStaysAsItIs(t *testing.T) {
	s := podmanCluster(t, false)
	adopt := func(name string) []string {
		return []string{"adopt", name, "--container", "podman:" + name, "--host", "alpha"}
	}
	s.Refuses(t, errs.NotFound, []string{"no container db"}, adopt("db")...)
	on(t, s.Alpha, "podman run -d --name writer --network none -v /srv:/srv small sleep inf")
	s.Refuses(t, errs.Refused, []string{"may write this host's /srv"}, adopt("writer")...)

	const publish = "--ip 10.88.0.9 -p 6379:6379 -v data:/data"
	on(t, s.Alpha, "podman run -d --name db --runtime runc --restart always "+publish+redisInImage)
	const state = "podman inspect db -f '{{.State.Status}} {{.State.Pid}} {{.RestartCount}}'"
	before := on(t, s.Alpha, state)
	s.Do(t, adopt("db")...)
	s.LeaveClients(t, "db")
	s.Refuses(t, errs.Refused, []string{"left stopped"}, "checkpoint", "db", "--dir", "/root/db", "--final-state", "stopped")
	s.Refuses(t, errs.Refused, []string{"left stopped"}, "migrate", "db", "--to", "beta", "--source-final-state", "stopped")

	rollsBack(t, s, s.Beta)
	awaitPolicy(t, s.Alpha, "{always 0}")

	on(t, s.Beta, "podman run -d --name db "+publish+" small sleep inf")
	on(t, s.Alpha, "podman exec -d db sleep inf")
	if _, err := dialLine(t, s, strings.Split(s.Alpha.Options.Address, "/")[0], "6379").ask("PING"); err != nil {
		t.Fatal(err)
	}
	s.Refuses(t, errs.Refused, []string{
		"exec session", "1 connection ends", "a container db here already", "volume data belongs to", "address 10.88.0.9", "port 6379 is taken",
	}, "migrate", "db", "--to", "beta")
	if now := on(t, s.Alpha, state); now != before {
		t.Errorf("the container was %s and is %s", before, now)
	}
}
