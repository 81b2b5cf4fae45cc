package bench

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// holding is what a program has besides its own memory, and how much longer it may stand still for it.
type holding struct {
	name   string
	than   string  // the holding that it is compared with
	times  float64 // at most so many times as long; 0 if more is what counts
	more   time.Duration
	volume bool   // has /data as a volume
	alone  bool   // runs without drover's init
	ring   bool   // may use io_uring
	script string // Python; says "up" once it has what it is to have
}

// holdings are the kinds of data that do not lie in a process's own memory. Each is written once before the move but the table, which goes on changing.
var holdings = []holding{
	{name: "not even an init", alone: true, script: ``},
	{name: "nothing", than: "not even an init", more: 10 * time.Millisecond, script: ``},
	{name: "512 MiB of private memory", than: "nothing", times: 10, script: memoryOf("PRIVATE")},
	{name: "512 MiB of private memory, io_uring left on", than: "512 MiB of private memory", more: 10 * time.Millisecond, ring: true, script: memoryOf("PRIVATE")},
	{name: "512 MiB of shared memory", than: "512 MiB of private memory", times: 1.2, script: memoryOf("SHARED")},
	{name: "512 MiB of System V memory", than: "512 MiB of shared memory", times: 2, script: `
import ctypes
c = ctypes.CDLL(None)
c.shmat.restype = ctypes.c_void_p
at = c.shmat(c.shmget(0, 512 << 20, 0o1600), None, 0)
for i in range(512): ctypes.memmove(at + (i << 20), os.urandom(1 << 20), 1 << 20)`},
	{name: "512 MiB in a memfd with a name", than: "512 MiB of shared memory", times: 1.2, script: `
f = os.memfd_create('heap')
os.truncate(f, 512 << 20)
m = mmap.mmap(f, 512 << 20)
for i in range(512): m[i << 20:(i + 1) << 20] = os.urandom(1 << 20)`},
	{name: "300 MB in /dev/shm", than: "nothing", more: 10 * time.Millisecond, script: `
f = open('/dev/shm/cache', 'wb')
for i in range(300): f.write(os.urandom(1000000))
f.flush()`},
	{name: "400 MB of old output", than: "nothing", more: 10 * time.Millisecond, script: `
for i in range(400): print(base64.b64encode(os.urandom(750000)).decode())`},
	{name: "a 512 MiB file of which 100 blocks a second change", than: "nothing", more: 150 * time.Millisecond, volume: true, script: `
f = open('/data/table', 'w+b', buffering=0)
for i in range(512): f.write(os.urandom(1 << 20))
def work():
    while True:
        os.pwrite(f.fileno(), os.urandom(8192), random.randrange(65536) * 8192)
        time.sleep(.01)
threading.Thread(target=work).start()`},
}

func memoryOf(flag string) string {
	return fmt.Sprintf(`
m = mmap.mmap(-1, 512 << 20, flags=mmap.MAP_%s | mmap.MAP_ANONYMOUS)
for i in range(512): m[i << 20:(i + 1) << 20] = os.urandom(1 << 20)`, flag)
}

// moves starts the program, moves it there and back, and returns how long it stood still each time.
func (h holding) moves(b *testing.B, c *fixture.Cluster) (took []time.Duration) {
	b.Helper()
	args := []string{"run", "holder", "--host", "alpha"}
	if h.volume {
		args = append(args, "--volume", host.Disk+"/holder:/data")
	}
	if h.alone {
		args = append(args, "--no-init")
	}
	if h.ring {
		args = append(args, "--io-uring")
	}
	const begin, end = "import base64, mmap, os, random, threading, time\n", "\nprint('up', flush=True)\ntime.sleep(1e6)\n"
	c.Do(b, append(args, "--", "python3", "-c", begin+h.script+end)...)
	fixture.Await(b, c, "the program has its data", fixture.LogsOf("holder", 1), func(said string) bool { return strings.HasSuffix(said, "up\n") })
	for i := range moves {
		m, err := c.Migrate(b.Context(), nil, "holder", c.Workers[(i+1)%2].Name)
		if err != nil {
			b.Fatalf("%s: %v: %s", h.name, err, m.Reason)
		}
		took = append(took, m.Blackout)
		b.Logf("%s: %s, predicted %s", h.name, m.Blackout.Round(time.Millisecond), m.Downtime.Predicted.Round(time.Millisecond))
	}
	c.Do(b, "rm", "--force", "holder")
	for _, w := range c.Workers {
		hosttest.Run(b, w.Host, "rm", "-rf", host.Disk+"/holder")
	}
	return took
}

// BenchmarkHoldings moves programs with data of each kind, in turn, and compares how long they stand still.
func BenchmarkHoldings(b *testing.B) {
	machine(b)
	c := newHosts(b, "python")
	took := map[string][]time.Duration{}
	for b.Loop() {
		for _, h := range holdings {
			if chosen(h.name) {
				took[h.name] = append(took[h.name], h.moves(b, c)...)
			}
		}
	}
	for _, h := range holdings {
		if took[h.name] == nil {
			continue
		}
		had := median(took[h.name])
		if took[h.than] == nil {
			b.Logf("%-52s %5.0f ms", h.name, had)
			continue
		}
		than := median(took[h.than])
		word, most := "reached", than+float64(h.more)/float64(time.Millisecond)
		if h.times > 0 {
			most = h.times * than
		}
		if had > most {
			word = "missed"
		}
		b.Logf("%-52s %5.0f ms, to reach: %.0f, %s", h.name, had, most, word)
		b.ReportMetric(had, "ms/"+strings.ReplaceAll(h.name, " ", "-"))
	}
}
