package site

import (
	"context"
	_ "embed"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/wait"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

//go:embed testdata/lamp.sh
var lampScript string

//go:embed testdata/waiting.sh
var waitingScript string

// blog is a cluster whose host alpha runs Apache, php-fpm and MariaDB as the set blog.
type blog struct {
	*fixture.Cluster
	members []string

	mu      sync.Mutex
	counted map[time.Time]int // the answers that visitors have got, by when they came
	longest time.Duration     // that a visitor has waited
}

func newBlog(t *testing.T) *blog {
	t.Helper()
	c := fixture.New(t, cluster.Options{Systemd: true, Workers: []string{"alpha", "beta"}, With: []string{"lamp"}})
	b := &blog{Cluster: c, members: []string{"web", "php", "db"}, counted: map[time.Time]int{}}
	b.AddClient(t, "10.77.0.40/24")
	alpha := b.Member(t, "alpha").Host
	fixture.Sh(t, alpha, lampScript)
	phpUnit := strings.TrimSpace(fixture.Sh(t, alpha, "basename /usr/lib/systemd/system/php*-fpm.service"))
	b.Do(t, "adopt", "web", "--unit", "apache2", "--host", "alpha", "--address", address+"/24", "--volume", "/var/www/html")
	b.Do(t, "adopt", "php", "--unit", phpUnit, "--host", "alpha", "--volume", "/var/www/html")
	b.Do(t, "adopt", "db", "--unit", "mariadb", "--host", "alpha")
	b.Do(t, "label", "service", "web", "php", "db", "drover/set=blog")
	b.awaitVisit(t)
	fixture.Sh(t, b.Member(t, "beta").Host, "systemctl disable --now apache2 mariadb "+phpUnit)
	b.Do(t, "prepare", "beta")
	return b
}

// visit asks for the page over a new connection, and returns how many visits the database has.
func (b *blog) visit(ctx context.Context) (int, error) {
	client := http.Client{Transport: &http.Transport{DialContext: b.Client.Dial, DisableKeepAlives: true}}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/visit.php", nil)
	if err != nil {
		return 0, err
	}
	resp, err := client.Do(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err
	}
	if resp.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("the site answers %s", resp.Status)
	}
	return strconv.Atoi(string(page))
}

func (b *blog) awaitVisit(t *testing.T) (visits int) {
	t.Helper()
	fixture.Until(t, "the site answers", func(ctx context.Context) (err error) {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		visits, err = b.visit(ctx)
		return err
	})
	return visits
}

// load keeps more visitors on the site than php-fpm has workers, so that Apache nearly always has connections that are
// not accepted. No visit may fail until stop is called.
func (b *blog) load(t *testing.T) (stop func()) {
	const visitors = 12
	ctx, cancel := context.WithCancel(t.Context())
	var visiting sync.WaitGroup
	for range visitors {
		visiting.Go(func() {
			for wait.Sleep(ctx, time.Millisecond) {
				begun := time.Now()
				visits, err := b.visit(ctx)
				if err != nil && ctx.Err() == nil {
					t.Errorf("a visit has failed: %v", err)
					return
				}
				b.mu.Lock()
				b.counted[time.Now()] = visits
				b.longest = max(b.longest, time.Since(begun))
				b.mu.Unlock()
			}
		})
	}
	t.Cleanup(visiting.Wait)
	return func() { cancel(); visiting.Wait() }
}

// visitsBefore returns the most visits that the site had told of before an instant.
func (b *blog) visitsBefore(instant time.Time) (visits int) {
	for at, counted := range b.counted {
		if at.Before(instant) {
			visits = max(visits, counted)
		}
	}
	return visits
}

// awaitRounds watches the points until a member has had n, and returns the instants that all members have.
func (b *blog) awaitRounds(t *testing.T, n int) (joint []time.Time) {
	t.Helper()
	var db []time.Time // the instants of the database's points
	seen := map[string]map[int64]bool{}
	for round := 1; round <= n+1; round++ { // the last one only shows that the one before is over
		hosttest.Eventually(t, fmt.Sprintf("round %d", round), func() bool {
			most := 0
			for _, name := range b.members {
				if seen[name] == nil {
					seen[name] = map[int64]bool{}
				}
				for _, p := range b.Points(t, name).Points {
					if name == "db" && !seen[name][p.Time.UnixNano()] {
						db = append(db, p.Time)
					}
					seen[name][p.Time.UnixNano()] = true
				}
				most = max(most, len(seen[name]))
			}
			return most >= round
		})
	}
	slices.SortFunc(db, time.Time.Compare)
	return slices.DeleteFunc(db[:min(n, len(db))], func(at time.Time) bool {
		return slices.ContainsFunc(b.members, func(name string) bool { return !seen[name][at.UnixNano()] })
	})
}

func TestThePointsOfALoadedSiteAreOfOneInstant(t *testing.T) {
	const rounds = 11
	b := newBlog(t)
	stop := b.load(t)
	b.Do(t, "protect", "blog", "--every", "3s", "--keep", "1h", "--detach")
	joint := b.awaitRounds(t, rounds)
	stop()
	t.Logf("%d of %d rounds are of one instant; the longest of %d visits took %s", len(joint), rounds, len(b.counted), b.longest)
	if len(joint) != rounds {
		t.Fatalf("some rounds have fallen apart:\n%s", b.Ask(t, "health"))
	}

	pointFlag := func(at time.Time) string { return "--point=" + at.Format(time.RFC3339Nano) }
	for _, at := range joint[:3] {
		b.Do(t, "drill", "blog", pointFlag(at))
	}
	last := joint[rounds-1]
	fixture.Check(t, b.Member(t, "alpha").Kill(t.Context()))
	b.AwaitHost(t, "alpha", "alpha has been silent for a while", func(h api.Host) bool {
		return h.State == "silent" && time.Since(h.LastSeen) > 10*time.Second
	})
	b.Do(t, "recover", "blog", pointFlag(last), "--off", "alpha", "--reason", "power cut")
	for _, name := range b.members {
		if r := b.Workload(t, name).Recovery; !r.Point.Equal(last) || r.FilesOnly {
			t.Errorf("%s has not got its processes of %s: %+v", name, last, r)
		}
	}
	if visits, told := b.awaitVisit(t), b.visitsBefore(last); visits <= told {
		t.Errorf("the recovered site has %d visits, and had told of %d before its point", visits, told)
	}
}

func TestAPointWithAClientThatIsNotAcceptedYetIsRestored(t *testing.T) {
	c := fixture.New(t, cluster.Options{Systemd: true, Workers: []string{"alpha", "beta"}})
	alpha, beta := c.Member(t, "alpha"), c.Member(t, "beta")
	fixture.Sh(t, alpha.Host, waitingScript)
	fixture.AwaitSh(t, alpha.Host, "the client waits", "journalctl -u front | grep connected")
	c.Do(t, "adopt", "front", "--unit", "front", "--host", "alpha")
	c.Do(t, "adopt", "store", "--unit", "store", "--host", "alpha")
	c.Do(t, "label", "service", "front", "store", "drover/set=site")
	c.Do(t, "protect", "site", "--every", "1h")
	fixture.Check(t, alpha.Kill(t.Context()))
	c.AwaitHost(t, "alpha", "alpha has been silent for a while", func(h api.Host) bool {
		return h.State == "silent" && time.Since(h.LastSeen) > 10*time.Second
	})
	c.Do(t, "recover", "site", "--off", "alpha", "--reason", "power cut")
	fixture.Sh(t, beta.Host, "touch /run/store/open")
	fixture.AwaitSh(t, beta.Host, "the client is reset, connects again and is greeted", "journalctl -u front | grep -A9 reset | grep hello")
}
