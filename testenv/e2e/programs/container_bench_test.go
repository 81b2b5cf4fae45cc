package programs

import (
	"strings"
	"testing"
	"time"

	"drover/testenv/bench/sample"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

const benchRedis = " redis-server --protected-mode no --enable-debug-command yes --save 86400 1"

// benchCluster makes a cluster whose workers have a container manager, and the image "small" on alpha. It moves a redis
// of 1 GiB as a plain workload, and after each of runs.
func benchCluster(b *testing.B, manager string, runs ...string) *fixture.Cluster {
	s := fixture.New(b, cluster.Options{With: []string{manager}, Systemd: manager == "docker"})
	if manager == "docker" {
		hosttest.StartDocker(b, `{"experimental": true}`, s.Alpha.Host, s.Beta.Host) // for docker checkpoint
	}
	hosttest.ImageOf(b, s.Alpha.Host, manager, "small", "/usr/bin/redis-server")
	where := " db --host alpha --address " + containerAddress + "/24"
	on(b, s.Coordinators[0], "drover run"+where+" --"+benchRedis)
	measureMoves(b, s, manager, "plain")
	for _, run := range runs {
		on(b, s.Alpha, run+" -d --name db -p 6379:6379 small"+benchRedis)
		on(b, s.Coordinators[0], "drover adopt"+where+" --container "+manager+":db")
		measureMoves(b, s, manager, run)
	}
	for _, m := range s.Workers { // a test host's cgroups of version 1 are the machine's
		on(b, m, "mkdir -p /etc/criu; echo manage-cgroups=ignore > /etc/criu/runc.conf")
	}
	return s
}

func fillRedis(b *testing.B, s *fixture.Cluster, address string) {
	soon(b, s.Coordinators[0], "redis-cli -h "+address+" ping | grep -x PONG")
	on(b, s.Coordinators[0], "redis-cli -h "+address+" debug populate 1000000 key 1000")
}

func measureMoves(b *testing.B, s *fixture.Cluster, manager, what string) {
	const moves = 9
	fillRedis(b, s, containerAddress)
	var pauses []int64
	for i := range moves {
		pauses = append(pauses, s.Move(b, "db", s.Workers[(i+1)%2].Name, "--probation", "100ms").Blackout.Milliseconds())
	}
	sample.Print(what, "ms", pauses...)
	s.Do(b, "rm", "--force", "db")
	on(b, s.Beta, manager+" rm --force db || true")
}

func addressOf(m *cluster.Member) string { return strings.Split(m.Options.Address, "/")[0] }

// BenchmarkDocker moves a redis of 1 GiB as a plain workload, in a container, and by docker's own checkpoint. That cannot
// restore a network namespace, so there the container is in the host's.
func BenchmarkDocker(b *testing.B) {
	s := benchCluster(b, "docker", "docker run")
	const create = "docker create --name db --network host small" + benchRedis
	var pauses []int64
	for range 3 {
		on(b, s.Alpha, create+"; docker start db")
		id := on(b, s.Beta, create)
		fillRedis(b, s, addressOf(s.Alpha))
		receiver := hosttest.Start(b, s.Beta.Host, "receiver", "sh", "-c", "nc -dl 9000 | tar -x -C /var/lib/docker/containers/"+id+"/checkpoints")
		begun := time.Now()
		on(b, s.Alpha, "docker checkpoint create db moved; tar -c -C /var/lib/docker/containers/*/checkpoints moved | nc -N "+addressOf(s.Beta)+" 9000")
		<-receiver.Ended()
		on(b, s.Beta, "docker start --checkpoint moved db")
		pauses = append(pauses, time.Since(begun).Milliseconds())
		on(b, s.Coordinators[0], "[ $(redis-cli -h "+addressOf(s.Beta)+" dbsize) = 1000000 ]")
		for _, m := range s.Workers {
			on(b, m, "docker rm --force db")
		}
	}
	sample.Print("checkpoint", "ms", pauses...)
}

// BenchmarkContainer moves a redis of 1 GiB as a plain workload, in containers, and by podman's own export and import.
func BenchmarkContainer(b *testing.B) {
	s := benchCluster(b, "podman", "podman run", "podman run --security-opt seccomp=unconfined")
	ceres, alpha, beta := s.Coordinators[0], s.Alpha, s.Beta
	for _, compression := range []string{"zstd", "none"} {
		var pauses []int64
		for range 3 {
			on(b, alpha, "podman run -d --runtime runc --replace --name db -p 6379:6379 small"+benchRedis)
			fillRedis(b, s, addressOf(alpha))
			receiver := hosttest.Start(b, beta.Host, "receiver", "sh", "-c", "nc -dl 9000 > /var/tmp/db.tar")
			begun := time.Now()
			on(b, alpha, "podman container checkpoint --compress "+compression+" --export /var/tmp/db.tar db\n"+
				"nc -N "+addressOf(beta)+" 9000 < /var/tmp/db.tar")
			<-receiver.Ended()
			on(b, beta, "podman container restore --import /var/tmp/db.tar")
			pauses = append(pauses, time.Since(begun).Milliseconds())
			on(b, ceres, "[ $(redis-cli -h "+addressOf(beta)+" dbsize) = 1000000 ]")
			on(b, beta, "podman rm --force --time 0 db; rm /var/tmp/db.tar")
			on(b, alpha, "podman rm db; rm /var/tmp/db.tar")
		}
		sample.Print("checkpoint, compression "+compression, "ms", pauses...)
	}
}
