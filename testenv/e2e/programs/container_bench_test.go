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

// BenchmarkContainer moves a redis of 1 GiB as a plain workload, in containers, and by podman's own export and import.
func BenchmarkContainer(b *testing.B) {
	const (
		redis = " redis-server --protected-mode no --enable-debug-command yes --save 86400 1"
		moves = 5
	)
	c, err := cluster.New(b.Context(), hosttest.Bed(b), cluster.Options{
		Drover: program(b, "drover"), Coordinators: []string{"ceres"}, Workers: []string{"alpha", "beta"}, With: []string{"podman"},
	})
	if err != nil {
		b.Fatal(err)
	}
	ceres, alpha, beta := c.Coordinators[0], c.Workers[0], c.Workers[1]
	sh := func(m *cluster.Member, script string) string { return hosttest.Run(b, m.Host, "sh", "-ec", script) }
	fill := func(address string) {
		hosttest.Eventually(b, "redis answers", func() bool { return sh(ceres, "redis-cli -h "+address+" ping || true") == "PONG" })
		sh(ceres, "redis-cli -h "+address+" debug populate 1000000 key 1000")
	}
	measure := func(what string) {
		fill(containerAddress)
		var pauses []int64
		for i := range moves {
			m, err := c.Migrate(b.Context(), nil, "db", c.Workers[(i+1)%2].Name, "--probation", "100ms")
			if err != nil {
				b.Fatal(err)
			}
			pauses = append(pauses, m.Blackout.Milliseconds())
		}
		printPauses(what, pauses)
		sh(ceres, "drover rm --force db")
		sh(beta, "podman rm --force --ignore db")
	}
	hosttest.Image(b, alpha.Host, "small", "/usr/bin/redis-server")
	fmt.Println("| moved | stood still, ms |\n|---|---|")
	where := " db --host alpha --address " + containerAddress + "/24"
	sh(ceres, "drover run"+where+" --"+redis)
	measure("by drover, as a plain workload")
	for _, run := range []string{"podman run", "podman run --security-opt seccomp=unconfined"} {
		sh(alpha, run+" -d --name db -p 6379:6379 small"+redis)
		sh(ceres, "drover adopt"+where+" --container podman:db")
		measure("by drover, after `" + run + "`")
	}
	for _, m := range c.Workers { // a test host's cgroups of version 1 are the machine's
		sh(m, "mkdir -p /etc/criu; echo manage-cgroups=ignore > /etc/criu/runc.conf")
	}
	for _, compression := range []string{"zstd", "none"} {
		var pauses []int64
		for range 3 {
			sh(alpha, "podman run -d --runtime runc --replace --name db -p 6379:6379 small"+redis)
			fill(strings.Split(alpha.Options.Address, "/")[0])
			receiver := hosttest.Start(b, beta.Host, "receiver", "sh", "-c", "nc -dl 9000 > /var/tmp/db.tar")
			begun := time.Now()
			sh(alpha, "podman container checkpoint --compress "+compression+" --export /var/tmp/db.tar db\n"+
				"nc -N "+strings.Split(beta.Options.Address, "/")[0]+" 9000 < /var/tmp/db.tar")
			<-receiver.Ended()
			sh(beta, "podman container restore --import /var/tmp/db.tar")
			pauses = append(pauses, time.Since(begun).Milliseconds())
			sh(ceres, "[ $(redis-cli -h "+strings.Split(beta.Options.Address, "/")[0]+" dbsize) = 1000000 ]")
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
