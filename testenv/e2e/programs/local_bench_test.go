package programs

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"drover/testenv/bench/sample"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

const watchedPages = 10_000

// watchedLoads prepares a host for the three loads: PostgreSQL's tables, small pages, and a repository whose two branches
// differ in 5,000 files. The disk is kept out of it, because its noise would hide the watch.
const watchedLoads = `printf '%s\n' fsync=off autovacuum=off >>/etc/postgresql/17/main/postgresql.conf
systemctl start postgresql@17-main nginx; runuser -u postgres -- pgbench -qi -s 10 2>&1
python3 - <<'END'
import os, subprocess
def fill(top, count, text):
    for i in range(count):
        os.makedirs(f"{top}/{i % 100}", exist_ok=True)
        open(f"{top}/{i % 100}/{i}", "w").write(f"{text} {i}\n" * 50)
fill("/var/www/html", 10000, "page")
os.makedirs("/srv/repository"); os.chdir("/srv/repository")
subprocess.run("git init -q; git config user.name a; git config user.email a@b; git config gc.auto 0", shell=True, check=True)
for branch in "a", "b":
    fill(".", 5000, branch)
    subprocess.run(f"git checkout -qb {branch} && git add . && git commit -qm {branch}", shell=True, check=True)
END
sync`

// BenchmarkWatching measures how much the watch of files and connections slows programs down. Two equal hosts get the same
// load in turn. In half of the rounds one of them has adopted services, and in the others the other.
func BenchmarkWatching(b *testing.B) {
	rounds := map[string]int{"pgbench": 16, "nginx": 100, "git": 30} // short ones, because the machine's speed drifts
	c := fixture.New(b, cluster.Options{Systemd: true, With: []string{"projects"}})
	loads := map[string]func(*cluster.Member) float64{ // each returns the seconds for its work
		"pgbench": func(m *cluster.Member) float64 {
			said := hosttest.Run(b, m.Host, "runuser", "-u", "postgres", "--", "pgbench", "-n", "-c", "2", "-T", "1")
			rate, err := strconv.ParseFloat(regexp.MustCompile(`tps = (\S+)`).FindStringSubmatch(said)[1], 64)
			fixture.Check(b, err)
			return 1 / rate
		},
		"nginx": func(m *cluster.Member) float64 { return fetchPages(b, m) },
		"git": func(m *cluster.Member) float64 {
			began := time.Now()
			hosttest.Run(b, m.Host, "sh", "-ec", "cd /srv/repository; git checkout -q -")
			return time.Since(began).Seconds()
		},
	}
	for _, m := range c.Workers {
		hosttest.Run(b, m.Host, "sh", "-ec", watchedLoads)
	}
	for b.Loop() {
		for i, watched := range c.Workers {
			c.Do(b, "adopt", "db", "--unit", "postgresql@17-main", "--host", watched.Name)
			c.Do(b, "adopt", "web", "--unit", "nginx", "--host", watched.Name)
			for name, load := range loads {
				for round := range rounds[name] {
					order := slices.Clone(c.Workers)
					if round%2 == 1 {
						slices.Reverse(order)
					}
					took := map[*cluster.Member]float64{order[0]: load(order[0]), order[1]: load(order[1])}
					sample.Print(name, "%", 100*(took[watched]/took[c.Workers[1-i]]-1))
				}
			}
			c.Do(b, "release", "db")
			c.Do(b, "release", "web")
			hosttest.Run(b, watched.Host, "systemctl", "restart", "drover-worker") // which ends its watch
			c.AwaitUp(b, watched.Name)
		}
	}
}

// fetchPages asks a host's nginx for a fifth of the pages, and returns the seconds. The requests do not wait for the answers,
// so that nginx is what limits.
func fetchPages(b *testing.B, m *cluster.Member) float64 {
	const perConnection = 500 // nginx closes one after 1,000
	began := time.Now()
	for first := 0; first < watchedPages/5; first += perConnection {
		conn := fixture.Dial(b, m.Host, "127.0.0.1:80")
		var requests []byte
		for i := first; i < first+perConnection; i++ {
			requests = fmt.Appendf(requests, "GET /%d/%d HTTP/1.1\r\nHost: a\r\n\r\n", i%100, i)
		}
		_, err := conn.Write(requests)
		fixture.Check(b, err)
		answers := bufio.NewReader(conn)
		for range perConnection {
			answer, err := http.ReadResponse(answers, nil)
			if err != nil || answer.StatusCode != http.StatusOK {
				b.Fatal(answer, err)
			}
			_, _ = io.Copy(io.Discard, answer.Body) // the next answer shows a failure
			answer.Body.Close()
		}
		conn.Close()
	}
	return time.Since(began).Seconds()
}
