package servers

import (
	"bufio"
	"context"
	"encoding/base64"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"drover/testenv/cluster"
	"drover/testenv/internal/fixture"
	"drover/testenv/testseed"
)

var drawnData = flag.Int("data", 40, "how many pieces of data TestAProgramFindsDrawnData draws")

// parents are where people keep the data of programs.
var parents = []string{
	"/", "/data", "/disk", "/etc", "/etc/nginx", "/home/drawn", "/home/drawn/.local/share", "/home/other", "/mnt", "/opt", "/opt/drawn", "/srv",
	"/usr/lib", "/usr/local/etc", "/usr/local/share", "/usr/share/nginx/html", "/var", "/var/backups", "/var/cache", "/var/lib",
	"/var/local", "/var/log", "/var/mail", "/var/opt", "/var/spool", "/var/tmp", "/var/www",
}

// datum is a file that the program needs. testdata/drawn.py says what the words mean.
type datum struct {
	Path    string   `json:"path"`
	Other   string   `json:"other"` // the file that Path is a link to, if it is one
	Shape   string   `json:"shape"`
	Reached string   `json:"reached"`
	Owner   string   `json:"owner"`
	Changes []string `json:"changes"` // one for each step of the test
}

// The steps at which data changes.
const (
	beforeTheStart = iota
	afterTheAdoption
	whileTheWorkerIsDown
	onTheSecondHost
	whileProtected
	steps
)

func drawPath(t *rapid.T, unique string) string {
	name := rapid.SampledFrom([]string{"data", ".hidden", "two words", "größe", "a\nb", "x.log", "x.tmp", "cache", "x~", "[*]"})
	parts := []string{rapid.SampledFrom(parents).Draw(t, "parent"), unique}
	return path.Join(append(parts, rapid.SliceOfN(name, 0, 2).Draw(t, "names")...)...)
}

func drawDatum(number int) *rapid.Generator[datum] {
	shapes := []string{"plain", "link", "relative-link", "linked-directory", "hard-link", "attribute", "capability", "acl", "large", "sparse"}
	changes := []string{"nothing", "rewrite", "same-size-and-time", "replace", "remove", "mode", "attribute"}
	return rapid.Custom(func(t *rapid.T) datum {
		d := datum{
			Path:    drawPath(t, fmt.Sprint("p", number)),
			Other:   drawPath(t, fmt.Sprint("q", number)),
			Shape:   rapid.SampledFrom(shapes).Draw(t, "shape"),
			Reached: rapid.SampledFrom([]string{"held", "read", "written", "after-restart", "by-job"}).Draw(t, "reached"),
			Owner:   rapid.SampledFrom([]string{"drawn", "root"}).Draw(t, "owner"),
			Changes: rapid.SliceOfN(rapid.SampledFrom(changes), steps, steps).Draw(t, "changes"),
		}
		if d.Shape == "hard-link" && (isBelowAny([]string{"/disk"}, d.Path) || isBelowAny([]string{"/disk"}, d.Other)) {
			d.Shape = "link" // /disk is another file system
		}
		if d.Shape == "hard-link" && d.Reached == "written" {
			d.Shape = "link" // Its directory becomes a volume, and docs/local-files.md has that link as a limit.
		}
		return d
	})
}

// program is testdata/drawn.py as a service with a job.
type program struct {
	*fixture.Cluster
	plan string
}

func TestAProgramFindsDrawnData(t *testing.T) {
	seeds := testseed.Rand(t)
	var data []datum
	for i := range *drawnData { // One cluster serves them all, so rapid only draws. A failure names the datum.
		data = append(data, drawDatum(i).Example(int(seeds.Int32())))
	}
	plan, err := json.Marshal(data)
	fixture.Check(t, err)
	p := &program{fixture.New(t, cluster.Options{Systemd: true}), base64.StdEncoding.EncodeToString(plan)}
	p.AddClient(t, "10.77.0.40/24")
	p.install(t)
	p.Do(t, "adopt", "--all", "--address", "drawn="+address+"/24")
	p.change(t, p.Alpha, afterTheAdoption)
	p.Do(t, "prepare", "beta")
	fixture.Sh(t, p.Alpha.Host, "systemctl stop drover-worker")
	p.change(t, p.Alpha, whileTheWorkerIsDown)
	fixture.Sh(t, p.Alpha.Host, "systemctl start drover-worker")
	p.AwaitUp(t, "alpha")

	want := p.seenOn(t, p.Alpha)
	p.Move(t, "drawn", "beta")
	p.finds(t, "after a live move", p.Beta, want)

	p.change(t, p.Beta, onTheSecondHost)
	want = p.seenOn(t, p.Beta)
	p.Move(t, "drawn", "alpha", "--mode", []string{"live", "cold"}[seeds.IntN(2)])
	p.finds(t, "back on the first host", p.Alpha, want)

	p.Do(t, "protect", "drawn", "--every", "3s")
	p.change(t, p.Alpha, whileProtected)
	want = p.seenOn(t, p.Alpha)
	awaitPointAfter(t, p.Cluster, "drawn", time.Now())
	cutPower(t, p.Cluster, p.Alpha)
	p.Do(t, "recover", "drawn", "--off", "alpha", "--reason", "a power cut")
	p.finds(t, "after a recovery", p.Beta, want)
}

func (p *program) install(t *testing.T) {
	fixture.Check(t, p.Alpha.Install("testdata/drawn.py", "/opt/drawn/drawn.py"))
	fixture.Check(t, os.WriteFile(p.Alpha.Path("/opt/drawn/plan"), []byte(p.plan), 0o644))
	runScript(t, p.Alpha.Host, "sh -e", "drawn.sh")
	p.change(t, p.Alpha, beforeTheStart)
	fixture.Sh(t, p.Alpha.Host, "ip addr add "+address+"/24 dev eth0; systemctl -q enable --now drawn.service drawn-job.timer")
	p.ask(t, "write")
}

func (p *program) change(t *testing.T, on *cluster.Member, step int) {
	t.Helper()
	fixture.Sh(t, on.Host, fmt.Sprint("/opt/drawn/drawn.py change ", step))
	if step != beforeTheStart {
		p.ask(t, "write")
	}
}

// view says what the program finds, by datum.
type view map[string]string

// views are what the program finds at each time.
type views struct{ running, restarted, job view }

// seenOn returns what the program would find if it were left alone. It asks the service only for what that has used before.
func (p *program) seenOn(t *testing.T, m *cluster.Member) views {
	t.Helper()
	asUser := "runuser -u drawn -- /opt/drawn/drawn.py "
	return views{
		running:   p.ask(t, "look"),
		restarted: decodeView(t, fixture.Sh(t, m.Host, asUser+"once")),
		job:       decodeView(t, fixture.Sh(t, m.Host, asUser+"job")),
	}
}

func (p *program) finds(t *testing.T, when string, m *cluster.Member, want views) {
	t.Helper()
	expect := func(who string, want, got view) {
		t.Helper()
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s, %s finds (+) instead of (-):\n%s", when, who, diff)
		}
	}
	expect("the service", want.running, p.ask(t, "look"))
	fixture.Sh(t, m.Host, "touch /run/drawn-has-restarted")
	p.Do(t, "restart", "drawn")
	expect("the restarted service", want.restarted, p.ask(t, "look"))
	const runJob = "systemctl is-active -q drawn-job.timer; systemctl start drawn-job.service; cat /run/drawn-job.out"
	expect("its job", want.job, decodeView(t, fixture.Sh(t, m.Host, runJob)))
}

func (p *program) ask(t *testing.T, request string) view {
	t.Helper()
	var answer string
	fixture.Until(t, "the program answers", func(ctx context.Context) error {
		conn, err := p.Client.Dial(ctx, "tcp", address+":7000")
		if err != nil {
			return err
		}
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { conn.Close() })()
		fmt.Fprintln(conn, request)
		answer, err = bufio.NewReader(conn).ReadString('\n')
		return err
	})
	return decodeView(t, answer)
}

func decodeView(t *testing.T, text string) (v view) {
	t.Helper()
	fixture.Check(t, json.Unmarshal([]byte(text), &v))
	return v
}
