package programs

import (
	"strconv"
	"strings"
	"testing"

	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// containerdStore is the daemon.json that makes docker keep its images in containerd.
const containerdStore = `{"features": {"containerd-snapshotter": true}}`

// dockerCluster has docker with those settings on its workers, and the image "small" on alpha.
func dockerCluster(t *testing.T, settings string, with ...string) *fixture.Cluster {
	t.Helper()
	s := newClusterOf(t, cluster.Options{With: append(with, "docker"), WithOn: extrasOfDocker29(), Systemd: true})
	if *docker29 != "" {
		settings = giveDocker29(t, s, settings)
	}
	if *timeNamespaces {
		giveTimeNamespaces(t, s)
	}
	hosttest.StartDocker(t, settings, s.Alpha.Host, s.Beta.Host)
	if *newerDocker {
		t.Log(on(t, s.Alpha, "dpkg-query --show docker.io docker-compose containerd runc criu"))
	}
	hosttest.ImageOf(t, s.Alpha.Host, "docker", "small", "/usr/bin/redis-server", "/usr/bin/redis-cli", "/bin/sh", "/bin/cat", "/bin/rm",
		"/bin/mkdir", "/bin/sleep", "/usr/bin/perl", "/etc/skel", "/etc/issue", "/etc/debian_version")
	return s
}

// dockerHasNothing fails if anything of a container is left on a host.
func dockerHasNothing(t *testing.T, m *cluster.Member) {
	t.Helper()
	if left := on(t, m, `docker ps --all --quiet; docker network ls --quiet --filter label=drover.made; pgrep -l 'drover-seat|^exe|criu' || true
		grep -e /merged -e /rootfs/ -e /keepers/ -e /docker/netns/[0-9a-f]*\  /proc/mounts || true
		ls -d /var/lib/docker/drover-* /var/lib/containerd/drover-* /run/drover/stand-in-* /run/drover/cgroup-* 2>/dev/null || true`); left != "" {
		t.Errorf("%s still has:\n%s", m.Name, left)
	}
}

// dockerSays waits until docker says that of db.
func dockerSays(t *testing.T, m *cluster.Member, format, want string) {
	t.Helper()
	hosttest.Eventually(t, "on "+m.Name+", "+format+" is "+want, func() bool { return on(t, m, "docker inspect db -f '"+format+"'") == want })
}

const restartPolicy = "{{.HostConfig.RestartPolicy.Name}} {{.HostConfig.RestartPolicy.MaximumRetryCount}}"

// countsAloud runs a redis, and beside it a program that writes a number to both of its streams every millisecond or two.
const countsAloud = ` small sh -c 'perl -e "\$| = 1; while (++\$n) { print qq(out \$n\n); print STDERR qq(err \$n\n); select undef, undef, undef, 0.002 }" &
	exec redis-server --protected-mode no --save "" --dir /data --appendonly yes --appendfsync no'`

// hasWholeLog fails unless docker has every number that db has written, once and in order.
func hasWholeLog(t *testing.T, m *cluster.Member) {
	t.Helper()
	for stream, script := range map[string]string{"out": "docker logs db 2>/dev/null | grep ^out", "err": "docker logs db 2>&1 >/dev/null"} {
		for i, line := range strings.Split(on(t, m, script), "\n") {
			if line != stream+" "+strconv.Itoa(i+1) {
				t.Fatalf("on %s, line %d of the log is %q", m.Name, i+1, line)
			}
		}
	}
}

func TestAContainerMovesAndDockerKnowsIt(t *testing.T) {
	s := dockerCluster(t, "")
	on(t, s.Alpha, `mkdir /srv/own; docker volume create --label team=shop data
		docker run -d --name before small sleep inf
		docker run -d --name db --init --restart on-failure:7 -p 6379:6379 -p 7 --sysctl net.core.somaxconn=777 --log-opt max-size=100k --log-opt max-file=999 \
			--health-cmd 'redis-cli ping' --health-interval 1h --health-start-period 1h --health-start-interval 1s \
			-v data:/data -v /anonymous -v /srv/own:/own -v /etc/redis:/conf:ro --tmpfs /scratch`+countsAloud+`
		docker rm --force before
		docker exec db sh -c 'rm -r /etc/issue /etc/skel; mkdir /etc/skel; for f in /etc/debian_version /new /data/f /anonymous/f /own/f /dev/shm/f /scratch/f; do echo $f >> $f; done'`)
	// All that docker and the container say of it which a move must keep.
	const files = "cat /etc/debian_version /new /data/f /anonymous/f /own/f /etc/hostname"
	const look = `docker inspect db -f '{{.Name}} {{.Image}} {{.Config.Image}} {{.State.Status}}'; docker port db | sort; docker diff db | sort
		docker top db -o pid,comm | grep -v redis-cli | sed 's/^[0-9]* *//'; docker volume inspect data -f '{{.Labels}}'
		docker exec db sh -c 'echo /etc/* /etc/skel/.[a-z]* /conf/* /sys/firmware/*; cat /proc/1/cgroup /proc/keys /proc/sys/net/core/somaxconn /dev/shm/f /scratch/f; ` + files + "'"
	dockerSays(t, s.Alpha, "{{.State.Health.Status}}", "healthy")
	s.Do(t, "adopt", "db", "--container", "docker:db", "--host", "alpha", "--address", containerAddress+"/24", "--volume", "/srv/own")
	// The server speaks first on this connection: that needs the host to remember where it is forwarded from.
	subscriber := dialLine(t, s, containerAddress, "6379")
	if _, err := subscriber.ask("SUBSCRIBE news"); err != nil {
		t.Fatal(err)
	}
	load := startLoad(t, zooProgram{clients: 2, connect: redisClient}, s, containerAddress)
	var clock ownClock
	clock.goesOn(t, s.Alpha)
	for i, from := range s.Workers {
		to, want := s.Workers[1-i], on(t, from, look)
		t.Log("it stood still for", s.Move(t, "db", to.Name).Blackout)
		load.goesOn(t)
		clock.goesOn(t, to)
		if got := on(t, to, look); got != want {
			t.Fatalf("on %s:\n%s\non %s:\n%s", from.Name, want, to.Name, got)
		}
		dockerHasNothing(t, from)
		dockerSays(t, to, restartPolicy+" {{.State.Health.Status}} {{.NetworkSettings.IPAddress}}", "on-failure 7 healthy 172.17.0.2")
		on(t, to, "docker exec db sh -c 'echo "+to.Name+" >> /new; redis-cli publish news "+to.Name+"'")
		for line := ""; line != to.Name+"\r\n"; {
			var err error
			if line, err = subscriber.in.ReadString('\n'); err != nil {
				t.Fatal(err)
			}
		}
		hasWholeLog(t, to)
	}
	if left := on(t, s.Beta, "docker volume ls --quiet; ls /srv"); left != "" {
		t.Errorf("beta still has the volumes %s", left)
	}
	load.end(t)

	t.Log("it needs no drover")
	want := on(t, s.Alpha, "docker exec db "+files)
	s.Do(t, "release", "db")
	on(t, s.Alpha, "mv "+drover+" "+drover+".gone; kill -9 $(docker inspect db -f '{{.State.Pid}}')")
	dockerSays(t, s.Alpha, "{{.State.Status}} {{.RestartCount}}", "running 1")
	soon(t, s.Alpha, "docker exec db redis-cli ping")
	if got := on(t, s.Alpha, "docker stop db >/dev/null; docker inspect db -f '{{.State.Status}} {{.State.ExitCode}}'"); got != "exited 0" {
		t.Errorf("after docker stop it is %s", got)
	}
	if got := on(t, s.Alpha, "docker start db >/dev/null; docker exec db "+files+"; mv "+drover+".gone "+drover); got != want {
		t.Errorf("started again, it has %q", got)
	}
}

func TestAContainerOfDockerLivesThroughMonths(t *testing.T) {
	s := dockerCluster(t, containerdStore)
	on(t, s.Alpha, `docker network create shop
		docker run -d --name db --init --network shop --restart always -p 6379:6379 -v data:/data`+redisInImage+`
		docker exec db sh -c 'rm -r /etc/issue /etc/skel; mkdir /etc/skel; echo layer > /new; echo volume > /data/f; echo shm > /dev/shm/f'`)
	soon(t, s.Alpha, "docker exec db redis-cli config set maxclients 77 | grep -q OK")
	const files, memory = "echo /etc/issue* /etc/skel/.[a-z]*; cat /new /data/f", "; cat /dev/shm/f; redis-cli config get maxclients"
	wants := map[string]string{}
	for _, script := range []string{files, files + memory} {
		wants[script] = on(t, s.Alpha, "docker exec db sh -c '"+script+"'")
	}
	has := func(m *cluster.Member, script string) {
		t.Helper()
		if got := on(t, m, "docker exec db sh -c '"+script+"'"); got != wants[script] {
			t.Fatalf("on %s it has %q, not %q", m.Name, got, wants[script])
		}
		dockerSays(t, m, restartPolicy, "always 0")
	}
	s.Do(t, "adopt", "db", "--container", "docker:db", "--host", "alpha", "--address", containerAddress+"/24")

	t.Log("a rollback, and restore points")
	dockerRollsBack(t, s, "db", s.Beta)
	has(s.Alpha, files+memory)
	s.Do(t, "protect", "db", "--every", "1h", "--tcp", "6379", "--command", "/bin/cat /new /data/f /dev/shm/f")
	newestPoint(t, s, "db")
	s.Do(t, "drill", "db")
	dockerHasNothing(t, s.Beta)
	s.Do(t, "checkpoint", "db", "--dir", "/srv/db")
	s.Do(t, "stop", "db")
	const bar = "$(docker inspect db -f '{{.HostnamePath}}')"
	on(t, s.Alpha, "! docker start db")
	on(t, s.Alpha, "rm -r "+bar)
	soon(t, s.Alpha, "test -d "+bar)
	on(t, s.Alpha, "! docker start db")
	s.Do(t, "restore", "db", "--host", "alpha", "--dir", "/srv/db")
	has(s.Alpha, files+memory)
	newestPoint(t, s, "db")

	t.Log("it is recovered, and its former host starts no second copy")
	powerOff(t, s.Alpha)
	s.Do(t, "recover", "db", "--off", "alpha", "--reason", "a test has switched it off")
	has(s.Beta, files+memory)
	powerOn(t, s.Alpha)
	on(t, s.Alpha, "systemctl start docker; ! docker start db; ! pgrep redis")
	newestPoint(t, s, "db")
	s.Do(t, "stop", "db")
	s.Do(t, "recover", "db", "--files-only", "--to", "alpha")
	has(s.Alpha, files)
	s.Do(t, "unprotect", "db")

	t.Log("restarts are followed")
	w := s.AwaitState(t, "db", workload.Running)
	on(t, s.Alpha, "kill -KILL "+strconv.Itoa(w.Status.Pid))
	w = awaitNext(t, s, w, workload.Crashed)
	s.Do(t, "restart", "db")
	awaitNext(t, s, w, workload.Restarted)
	on(t, s.Beta, "docker rm db")
	s.Move(t, "db", "beta", "--mode", "cold")
	has(s.Beta, files)
	dockerHasNothing(t, s.Alpha)
	w = s.Workload(t, "db")
	powerOff(t, s.Beta)
	powerOn(t, s.Beta)
	awaitNext(t, s, w, workload.HostDown)
	s.Move(t, "db", "alpha")
	has(s.Alpha, files)
	answersPing(t, s)
}

// A power cut while dockerd starts a container can leave its endpoint stored, and its sandbox not.
func TestAdviceFreesAPortThatDockerdHasKept(t *testing.T) {
	s := dockerCluster(t, "")
	on(t, s.Alpha, "docker run -d --name db --init -p 6379:6379 -v data:/data"+redisInImage)
	s.Do(t, "adopt", "db", "--container", "docker:db", "--host", "alpha", "--address", containerAddress+"/24")
	const stored = "/var/lib/docker/network/files/local-kv.db"
	on(t, s.Alpha, "LC_ALL=C sed s,/sandbox/,/sandboy/,g "+stored+" > /root/cut")
	s.Do(t, "stop", "db")
	on(t, s.Alpha, "systemctl stop docker.socket docker; cp /root/cut "+stored+"; systemctl start docker")

	const restart = "systemctl restart docker"
	refusal := s.Refuses(t, errs.Failed, []string{"already allocated"}, "start", "db")
	for _, advice := range []string{refusal.Complaint, s.AwaitProblem(t, reason.WorkloadCrashed, "db").Command} {
		if !strings.Contains(advice, "has port 6379") || !strings.Contains(advice, restart) {
			t.Errorf("the advice is: %s", advice)
		}
	}
	on(t, s.Alpha, `[ -z "$(docker ps -q)" ]; `+restart)
	s.Do(t, "start", "db")
	answersPing(t, s)
}

// dockerRollsBack moves a container, and kills it on its target during probation.
func dockerRollsBack(t *testing.T, s *fixture.Cluster, name string, to *cluster.Member) {
	t.Helper()
	failsProbation(t, s, name, to, func() { on(t, to, "pid=$(docker inspect "+name+" -f '{{.State.Pid}}'); [ $pid -gt 1 ]; kill -9 $pid") })
	dockerHasNothing(t, to)
}

// moveDockerKinds moves a redis there and back with many options, and tries what cannot move.
func moveDockerKinds(t *testing.T, settings string) {
	s := dockerCluster(t, settings)
	adopt := []string{"adopt", "db", "--container", "docker:db", "--host", "alpha", "--address", containerAddress + "/24"}
	on(t, s.Alpha, "docker network create --subnet 10.89.0.0/24 own; docker network create --subnet 10.89.1.0/24 other")
	for _, options := range []string{
		"--network host --restart unless-stopped", "--network none", "-p 6379:6379 --read-only --rm -i",
		"-p " + containerAddress + ":6379:6379 --user 999 --cap-drop all --security-opt no-new-privileges --tmpfs /data:mode=777",
		"-p 6379:6379 --network own --network other --ipc shareable --log-driver local",
		"-p 6379:6379 --security-opt seccomp=unconfined --mount type=volume,target=/data --health-cmd 'redis-cli ping' --health-interval 1s",
	} {
		t.Run(options, func(t *testing.T) {
			if !strings.Contains(options, "/data") {
				options += " -v /data"
			}
			on(t, s.Alpha, "ip address replace "+containerAddress+"/24 dev eth0; docker run -d --name db "+options+redisInImage)
			defer func() {
				s.Ask(t, "rm", "--force", "db")
				for _, m := range s.Workers {
					on(t, m, "docker rm --force db || true")
				}
			}()
			s.Do(t, adopt...)
			if strings.Contains(options, "--log-driver local") {
				s.Refuses(t, errs.Refused, []string{"its log driver is local"}, "migrate", "db", "--to", "beta")
				s.Do(t, "update", "db", "--accept", "log:local")
			}
			ask := func(int) error { return nil }
			if !strings.Contains(options, "--network none") {
				ask = redisClient(t, s, containerAddress, 0)
			}
			for i, from := range s.Workers {
				to := s.Workers[1-i]
				t.Log("it stood still for", s.Move(t, "db", to.Name).Blackout)
				if err := wants(i+1, on(t, to, "docker exec db redis-cli incr moves"), ask(i+1)); err != nil {
					t.Fatal(err)
				}
				dockerHasNothing(t, from)
			}
		})
	}
	s.Refuses(t, errs.NotFound, []string{"no container db"}, adopt...)
	on(t, s.Alpha, "docker run -d --name db -v /srv:/srv small sleep inf")
	s.Refuses(t, errs.Refused, []string{"may write this host's /srv"}, adopt...)
	on(t, s.Alpha, "docker rm --force db")
	for options, why := range map[string]string{
		"--tty": "has a terminal", "--pid host": "shares its pid namespace", "--device /dev/net/tun": "device", "--cap-add NET_ADMIN": "changed its network",
	} {
		on(t, s.Alpha, "docker run -d --name db --stop-timeout 0 "+options+" small sleep inf; docker exec db sh -c 'echo kept > /new'")
		s.Do(t, adopt...)
		s.Refuses(t, errs.Refused, []string{why}, "migrate", "db", "--to", "beta")
		s.Move(t, "db", "beta", "--mode", "cold")
		on(t, s.Beta, "[ $(docker exec db cat /new) = kept ]")
		s.Do(t, "rm", "--force", "db")
		on(t, s.Beta, "docker rm --force db")
	}

	on(t, s.Alpha, "docker run -d --name db --network own -p 6379:6379 -v data:/data"+redisInImage+"; docker run -d --name too -v data:/data small sleep inf")
	on(t, s.Beta, "docker network create --subnet 10.89.0.0/16 wide; docker run -d --name db -p 6379:6379 -v data:/data small sleep inf")
	s.Do(t, adopt...)
	s.Refuses(t, errs.Refused, []string{
		"container too, which is no service", "a container db here already", "volume data belongs to", "which network wide has", "port 6379 is taken",
	}, "migrate", "db", "--to", "beta")
	on(t, s.Alpha, "docker rm --force too")
	on(t, s.Beta, "docker rm --force db")
	s.Move(t, "db", "beta", "--mode", "cold")
	soon(t, s.Beta, "docker exec db redis-cli ping")
}
