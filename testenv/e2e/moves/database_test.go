package moves

import (
	"encoding/json"
	"flag"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/testenv/host"
	"drover/testenv/host/hosttest"
)

var tableSize = flag.String("table", "64M", "how large the largest file of the database is that moves")

// tableReport is the last that testenv/victims/table has said.
type tableReport struct {
	Sweeps     int     `json:"sweeps"`
	Faults     uint64  `json:"faults"`
	Fault      string  `json:"fault"`
	LongestGap float64 `json:"longest_gap_ms"`
}

func (g *ground) tableReport(t *testing.T, name string) (r tableReport) {
	t.Helper()
	for line := range strings.Lines(g.Logs(t, name, 3)) {
		_ = json.Unmarshal([]byte(line), &r) // the last line may be half written
	}
	if r.Faults > 0 {
		t.Fatalf("%s has found %d faults in its files: %s", name, r.Faults, r.Fault)
	}
	return r
}

// sweeps returns when the database has compared all of its files anew.
func (g *ground) sweeps(t *testing.T, name string) (r tableReport) {
	t.Helper()
	before := g.tableReport(t, name).Sweeps
	hosttest.Eventually(t, name+" has checked its files", func() bool {
		r = g.tableReport(t, name)
		return r.Sweeps > before+1
	})
	return r
}

// aDatabaseMovesWithItsFiles moves a program there and back that writes to its files all the time, and knows what they hold. Beside them lie files
// of all kinds that nobody writes.
func aDatabaseMovesWithItsFiles(t *testing.T, g *ground) {
	const dir = volumesDir + "/base"
	alpha, beta := g.Alpha.Host, g.Beta.Host
	hosttest.Run(t, alpha, "sh", "-ec", `mkdir -p `+dir+`/kept; cd `+dir+`/kept
		head -c 3000000 /dev/urandom > one; ln one two; ln -s one link; mkfifo -m 620 fifo; mknod null c 1 3; mkdir -m 2750 deep; ln one deep/three
		truncate -s 3G holes; printf x | dd of=holes bs=1 seek=2000000000 conv=notrunc status=none
		chown 33:44 deep one; chmod 4751 one; touch -h -d '2001-02-03 04:05:06.123456789' one link deep`)
	if err := unix.Lsetxattr(alpha.Path(dir+"/kept/one"), "user.case", []byte("kept"), 0); err != nil {
		t.Fatal(err)
	}
	before := filesIn(t, alpha, dir+"/kept")
	g.Do(t, "run", "base", "--host", "alpha", "--volume", dir+":/data", "--", "table", "-dir", "/data", "-size", *tableSize, "-verify", "500ms", "-say", "100ms")
	g.sweeps(t, "base")
	for _, to := range []*host.Host{beta, alpha} {
		m := g.Move(t, "base", to.Name, "--probation", "100ms", "--downtime", "500ms")
		r := g.sweeps(t, "base")
		t.Logf("to %s: blackout %s, by its own clock %.0f ms at most", to.Name, m.Blackout.Round(time.Millisecond), r.LongestGap)
		if after := filesIn(t, to, dir+"/kept"); after != before {
			t.Errorf("on %s there is\n%s\nwas\n%s", to.Name, after, before)
		}
	}
	g.Do(t, "stop", "base")
	for _, h := range []*host.Host{alpha, beta} {
		hosttest.Run(t, h, "sh", "-c", "rm -rf "+dir+"*")
	}
	g.Do(t, "rm", "base")
	g.nothingLeft(t, 0)
}

// filesIn lists a directory's files with all that can be seen of them.
func filesIn(t *testing.T, h *host.Host, dir string) string {
	t.Helper()
	value := make([]byte, 100)
	n, err := unix.Lgetxattr(h.Path(dir+"/one"), "user.case", value)
	if err != nil {
		t.Errorf("the attribute on %s: %v", h.Name, err)
	}
	return hosttest.Run(t, h, "sh", "-ec", `cd `+dir+`; find . -printf '%p %M %U:%G %s %T@ %n %l\n' | sort; sha256sum one two deep/three; stat -c 'device %t %T' null; test $(du -k holes | cut -f1) -lt 1000; test one -ef deep/three`) +
		string(value[:max(n, 0)])
}
