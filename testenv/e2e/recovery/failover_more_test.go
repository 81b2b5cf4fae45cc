package recovery

import (
	"io"
	"os"
	"testing"
	"time"

	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// These checks run with `-bench Failover`. They expect that no lease runs out by itself, which a slow machine breaks.

func BenchmarkFailoverOfAService(b *testing.B) {
	f := &field{Cluster: fixture.New(b, cluster.Options{Systemd: true})}
	f.heard = listen(b, f.AddClient(b, "10.77.0.99/24"), hears)
	f.Install(b, "./testenv/victims/counter")
	for _, m := range f.Workers {
		fixture.Check(b, os.WriteFile(m.Path("/etc/systemd/system/counter.service"), []byte("[Service]\nRestart=always\n"+
			"ExecStart=/usr/local/bin/counter -processes 1 -pages 64 -say 0 -witness "+hears+"\n"), 0o600))
	}
	hosttest.Run(b, f.Workers[0].Host, "systemctl", "start", name)
	f.Do(b, "adopt", name, "--host", "alpha", "--unit", "counter.service", "--address", "10.77.0.50/24")
	f.Do(b, "protect", name, "--every", "1s", "--auto", "--lease", "5s")
	for range 3 { // there and back, over the fenced tree
		old := f.Member(b, f.leased(b).Owner)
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
	conn, err := f.Client.Dial(b.Context(), "tcp", service)
	fixture.Check(b, err)
	defer conn.Close()
	talk := func() {
		fixture.Check(b, conn.SetDeadline(time.Now().Add(time.Minute)))
		_, err := conn.Write(make([]byte, 8))
		fixture.Check(b, err)
		_, err = io.ReadFull(conn, make([]byte, 16))
		fixture.Check(b, err)
	}
	for _, cut := range []bool{true, false} {
		old := f.Member(b, f.leased(b).Owner)
		talk()
		f.strike(b, old, cut)
		talk()
		f.repair(b, old, cut)
	}
}
