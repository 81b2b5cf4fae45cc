package bench

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"drover/testenv/bench/sample"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// holding is what a program has besides its own memory.
type holding struct {
	name   string
	volume bool   // has /data as a volume
	alone  bool   // runs without drover's init
	ring   bool   // may use io_uring
	script string // Python; says "up" once it has what it is to have
}

// holdings are the kinds of data that do not lie in a process's own memory. Each is written once before the move but the table, which goes on changing.
var holdings = []holding{
	{name: "not even an init", alone: true, script: ``},
	{name: "nothing", script: ``},
	{name: "512 MiB of private memory", script: memoryOf("PRIVATE")},
	{name: "512 MiB of private memory, io_uring left on", ring: true, script: memoryOf("PRIVATE")},
	{name: "512 MiB of shared memory", script: memoryOf("SHARED")},
	{name: "512 MiB of System V memory", script: `
import ctypes
c = ctypes.CDLL(None)
c.shmat.restype = ctypes.c_void_p
at = c.shmat(c.shmget(0, 512 << 20, 0o1600), None, 0)
for i in range(512): ctypes.memmove(at + (i << 20), os.urandom(1 << 20), 1 << 20)`},
	{name: "512 MiB in a memfd with a name", script: `
f = os.memfd_create('heap')
os.truncate(f, 512 << 20)
m = mmap.mmap(f, 512 << 20)
for i in range(512): m[i << 20:(i + 1) << 20] = os.urandom(1 << 20)`},
	{name: "300 MB in /dev/shm", script: `
f = open('/dev/shm/cache', 'wb')
for i in range(300): f.write(os.urandom(1000000))
f.flush()`},
	{name: "400 MB of old output", script: `
for i in range(400): print(base64.b64encode(os.urandom(750000)).decode())`},
	{name: "a 512 MiB file of which 100 blocks a second change", volume: true, script: `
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

// BenchmarkHoldings moves programs with data of each kind, in turn, and reports how long they stand still.
func BenchmarkHoldings(b *testing.B) {
	machine(b)
	c := newHosts(b, "python")
	for b.Loop() {
		for _, h := range holdings {
			if chosen(h.name) {
				sample.Times(h.name, h.moves(b, c)...)
			}
		}
	}
}
