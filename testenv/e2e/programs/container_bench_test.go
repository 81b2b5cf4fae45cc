package programs

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
)

const benchRedis = " redis-server --protected-mode no --enable-debug-command yes --save 86400 1"

// containerBench is a cluster whose workers have a container manager, and the image "small" on alpha.
type containerBench struct {
	*testing.B
	*cluster.Cluster
	manager            string
	ceres, alpha, beta *cluster.Member
}

// newContainerBench makes one, and moves a redis of 1 GiB as a plain workload, and after each of runs.
func newContainerBench(b *testing.B, manager string, runs ...string) containerBench {
	c, err := cluster.New(b.Context(), hosttest.Bed(b), cluster.Options{
		Drover: program(b, "drover"), Coordinators: []string{"ceres"}, Workers: []string{"alpha", "beta"}, With: []string{manager}, Systemd: manager == "docker",
	})
	if err != nil {
		b.Fatal(err)
	}
	s := containerBench{b, c, manager, c.Coordinators[0], c.Workers[0], c.Workers[1]}
	if manager == "docker" {
		hosttest.StartDocker(b, `{"experimental": true}`, s.alpha.Host, s.beta.Host) // for docker checkpoint
	}
	hosttest.ImageOf(b, s.alpha.Host, manager, "small", "/usr/bin/redis-server")
	fmt.Println("| moved | stood still, ms |\n|---|---|")
	where := " db --host alpha --address " + containerAddress + "/24"
	s.sh(s.ceres, "drover run"+where+" --"+benchRedis)
	s.measure("by drover, as a plain workload")
	for _, run := range runs {
		s.sh(s.alpha, run+" -d --name db -p 6379:6379 small"+benchRedis)
		s.sh(s.ceres, "drover adopt"+where+" --container "+manager+":db")
		s.measure("by drover, after `" + run + "`")
	}
	for _, m := range c.Workers { // a test host's cgroups of version 1 are the machine's
		s.sh(m, "mkdir -p /etc/criu; echo manage-cgroups=ignore > /etc/criu/runc.conf")
	}
	return s
}

func (s containerBench) sh(m *cluster.Member, script string) string {
	return hosttest.Run(s.B, m.Host, "sh", "-ec", script)
}

func (s containerBench) fill(address string) {
	hosttest.Eventually(s.B, "redis answers", func() bool { return s.sh(s.ceres, "redis-cli -h "+address+" ping || true") == "PONG" })
	s.sh(s.ceres, "redis-cli -h "+address+" debug populate 1000000 key 1000")
}

func (s containerBench) measure(what string) {
	const moves = 9
	s.fill(containerAddress)
	var pauses []int64
	for i := range moves {
		m, err := s.Migrate(s.B.Context(), nil, "db", s.Workers[(i+1)%2].Name, "--probation", "100ms")
		if err != nil {
			s.Fatal(err)
		}
		pauses = append(pauses, m.Blackout.Milliseconds())
	}
	printPauses(what, pauses)
	s.sh(s.ceres, "drover rm --force db")
	s.sh(s.beta, s.manager+" rm --force db || true")
}

func addressOf(m *cluster.Member) string { return strings.Split(m.Options.Address, "/")[0] }

// BenchmarkDocker moves a redis of 1 GiB as a plain workload, in a container, and by docker's own checkpoint. That cannot
// restore a network namespace, so there the container is in the host's.
func BenchmarkDocker(b *testing.B) {
	s := newContainerBench(b, "docker", "docker run")
	const create = "docker create --name db --network host small" + benchRedis
	var pauses []int64
	for range 3 {
		s.sh(s.alpha, create+"; docker start db")
		id := s.sh(s.beta, create)
		s.fill(addressOf(s.alpha))
		receiver := hosttest.Start(b, s.beta.Host, "receiver", "sh", "-c", "nc -dl 9000 | tar -x -C /var/lib/docker/containers/"+id+"/checkpoints")
		begun := time.Now()
		s.sh(s.alpha, "docker checkpoint create db moved; tar -c -C /var/lib/docker/containers/*/checkpoints moved | nc -N "+addressOf(s.beta)+" 9000")
		<-receiver.Ended()
		s.sh(s.beta, "docker start --checkpoint moved db")
		pauses = append(pauses, time.Since(begun).Milliseconds())
		s.sh(s.ceres, "[ $(redis-cli -h "+addressOf(s.beta)+" dbsize) = 1000000 ]")
		for _, m := range s.Workers {
			s.sh(m, "docker rm --force db")
		}
	}
	printPauses("by `docker checkpoint create`, `tar`, `nc`, `docker start --checkpoint`", pauses)
}

// BenchmarkContainer moves a redis of 1 GiB as a plain workload, in containers, and by podman's own export and import.
func BenchmarkContainer(b *testing.B) {
	s := newContainerBench(b, "podman", "podman run", "podman run --security-opt seccomp=unconfined")
	sh, ceres, alpha, beta := s.sh, s.ceres, s.alpha, s.beta
	for _, compression := range []string{"zstd", "none"} {
		var pauses []int64
		for range 3 {
			sh(alpha, "podman run -d --runtime runc --replace --name db -p 6379:6379 small"+benchRedis)
			s.fill(addressOf(alpha))
			receiver := hosttest.Start(b, beta.Host, "receiver", "sh", "-c", "nc -dl 9000 > /var/tmp/db.tar")
			begun := time.Now()
			sh(alpha, "podman container checkpoint --compress "+compression+" --export /var/tmp/db.tar db\n"+
				"nc -N "+addressOf(beta)+" 9000 < /var/tmp/db.tar")
			<-receiver.Ended()
			sh(beta, "podman container restore --import /var/tmp/db.tar")
			pauses = append(pauses, time.Since(begun).Milliseconds())
			sh(ceres, "[ $(redis-cli -h "+addressOf(beta)+" dbsize) = 1000000 ]")
			sh(beta, "podman rm --force --time 0 db; rm /var/tmp/db.tar")
			sh(alpha, "podman rm db; rm /var/tmp/db.tar")
		}
		printPauses("by `podman container checkpoint --export --compress "+compression+"`, `nc`, `restore --import`", pauses)
	}
}

// printPauses prints a row with the median and the range.
func printPauses(what string, pauses []int64) {
	slices.Sort(pauses)
	fmt.Printf("| %s | %d (%d to %d) |\n", what, pauses[len(pauses)/2], pauses[0], slices.Max(pauses))
}
