package recovery

import (
	"io"
	"os"
	"testing"
	"time"

	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
)

// These checks run with `-bench Failover`. They expect that no lease runs out by itself, which a slow machine breaks.

func BenchmarkFailoverOfAService(b *testing.B) {
	bed, f := hosttest.Bed(b), &field{}
	var err error
	f.Cluster, err = cluster.New(b.Context(), bed, cluster.Options{
		Drover: hosttest.Build(b, "./cmd/drover"), Coordinators: []string{"ceres"}, Workers: []string{"alpha", "beta"}, Systemd: true,
	})
	must(b, err)
	f.client, err = bed.Host(b.Context(), "client", host.Options{Address: "10.77.0.99/24"})
	must(b, err)
	f.heard = listen(b, f.client, hears)
	hosttest.Install(b, "./testenv/victims/counter", "/usr/local/bin/counter", f.Workers[0].Host, f.Workers[1].Host)
	for _, m := range f.Workers {
		must(b, os.WriteFile(m.Path("/etc/systemd/system/counter.service"), []byte("[Service]\nRestart=always\n"+
			"ExecStart=/usr/local/bin/counter -processes 1 -pages 64 -say 0 -witness "+hears+"\n"), 0o600))
	}
	hosttest.Run(b, f.Workers[0].Host, "systemctl", "start", name)
	f.drover(b, "adopt", name, "--host", "alpha", "--unit", "counter.service", "--address", "10.77.0.50/24")
	f.drover(b, "protect", name, "--every", "1s", "--auto", "--lease", "5s")
	for range 3 { // there and back, over the fenced tree
		old := f.worker(b, f.leased(b).Owner)
		f.heard.begin()
		f.strike(b, old, true)
		f.heardElsewhere(b, old)
		f.repair(b, old, true)
		if f.leased(b); f.heard.turns() > 1 {
			b.Fatal("two copies were heard")
		}
		b.Log("it has left", old.Name)
	}
}

func BenchmarkFailoverWithHeldOutput(b *testing.B) {
	f := newField(b)
	f.runLeased(b, "5s", "--every", "1s", "--hold-output")
	conn, err := f.client.Dial(b.Context(), "tcp", service)
	must(b, err)
	defer conn.Close()
	talk := func() {
		must(b, conn.SetDeadline(time.Now().Add(time.Minute)))
		_, err := conn.Write(make([]byte, 8))
		must(b, err)
		_, err = io.ReadFull(conn, make([]byte, 16))
		must(b, err)
	}
	for _, cut := range []bool{true, false} {
		old := f.worker(b, f.leased(b).Owner)
		talk()
		f.strike(b, old, cut)
		talk()
		f.repair(b, old, cut)
	}
}
