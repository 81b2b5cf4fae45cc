package bench

import (
	"flag"
	"fmt"
	"testing"
	"time"
)

var manyFiles = flag.Int("files", 100_000, "how many files the volume of BenchmarkManyFiles has")

// withFiles is a program with a volume of so many files, of which it writes five and replaces five every second.
func withFiles(n int) holding {
	return holding{name: fmt.Sprintf("%d files", n), volume: true, script: fmt.Sprintf(`
n = %d
def name(i): return f'/data/{i // 1000}/{i}'
def write(path):
    with open(path, 'ab') as f: f.write(os.urandom(100))
for i in range(n):
    if i %% 1000 == 0: os.mkdir(os.path.dirname(name(i)))
    write(name(i))
def work():
    while True:
        write(name(random.randrange(n)))
        write('/data/new')
        os.rename('/data/new', name(random.randrange(n)))
        time.sleep(.2)
threading.Thread(target=work).start()`, n)}
}

// BenchmarkManyFiles moves a program with many files, and compares how long it stands still with one that has none.
func BenchmarkManyFiles(b *testing.B) {
	const most = 30 // ms more
	machine(b)
	c := newHosts(b, "python")
	var none, many []time.Duration
	for b.Loop() {
		none = append(none, holding{name: "no files", volume: true}.moves(b, c)...)
		many = append(many, withFiles(*manyFiles).moves(b, c)...)
	}
	word, more := "reached", median(many)-median(none)
	if more > most {
		word = "missed"
	}
	b.Logf("%d files: %.0f ms, %.0f more than without, to reach: %d, %s", *manyFiles, median(many), more, most, word)
	b.ReportMetric(more, "ms-more")
}
