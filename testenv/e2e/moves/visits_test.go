package moves

import (
	"slices"
	"testing"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	workerapi "drover/worker/api"
)

// kept is what a host keeps of a workload, nil if nothing.
func (g *ground) kept(t *testing.T, host, workload string) *workerapi.Kept {
	t.Helper()
	all := g.Host(t, host).Facts.Kept
	if i := slices.IndexFunc(all, func(k workerapi.Kept) bool { return k.Workload == workload }); i >= 0 {
		return &all[i]
	}
	return nil
}

// quiet is a workload with 64 MiB of memory, of which it rewrites little.
func (g *ground) quiet(t *testing.T, name string) *restless {
	t.Helper()
	g.Do(t, "run", name, "--host", "alpha", "--", "dirtier", "-memory", "64M", "-working-set", "256K", "-rate", "20", "-verify", "500ms", "-say", "200ms")
	r := &restless{g, t, name}
	hosttest.Eventually(t, name+" writes", func() bool { return len(r.paces()) > 1 })
	return r
}

// aTreeThatComesBackSendsLittle moves a tree away, back, and, once a move was aborted, away again: what a host has of it is not
// sent. The dirtier checks all of its memory.
func aTreeThatComesBackSendsLittle(t *testing.T, g *ground) {
	r := g.quiet(t, "guest")
	move := func(to string) (first workerapi.Round) {
		t.Helper()
		// The default probation: a source caches only what it has read when that ends.
		m, err := g.Migrate(t.Context(), nil, r.name, to, "--compression", "none")
		fixture.Check(t, err)
		p := m.Progress
		first = p.Rounds[0]
		t.Logf("to %s: %d pages kept, %d found; the first round sent %d of %d in %d bytes and %s, blackout %s",
			to, p.PagesKept, p.PagesFound, first.PagesSent, first.Track.Emitted, first.WireBytes, first.Took, m.Blackout)
		hosttest.Eventually(t, r.name+" is well on "+to, func() bool { return len(r.paces()) > 1 })
		return first
	}
	whole := move("beta")
	if whole.PagesFound != 0 || whole.WireBytes < 64<<20 {
		t.Errorf("the first move found %d pages and sent %d bytes", whole.PagesFound, whole.WireBytes)
	}
	hosttest.Eventually(t, "alpha says that it keeps its pages", func() bool {
		k := g.kept(t, "alpha", r.name)
		return k != nil && k.Bytes > 64<<20 && k.Bytes < 80<<20
	})
	if back := move("alpha"); back.PagesFound < 64<<8*9/10 || back.WireBytes > whole.WireBytes*3/100 {
		t.Errorf("the way back found %d pages and sent %d bytes, the way there %d", back.PagesFound, back.WireBytes, whole.WireBytes)
	}

	g.Do(t, "rm", "--force", r.name)
	hosttest.Eventually(t, "nothing is kept of what is no more", func() bool { return g.kept(t, "alpha", r.name) == nil && g.kept(t, "beta", r.name) == nil })
	r = g.quiet(t, "late")
	aborted := false
	m, err := g.Migrate(t.Context(), func(m api.Migration) {
		if m.Phase == migration.Copying && m.Progress.Round > 1 && !aborted {
			aborted = true
			g.Do(t, "abort", r.name)
		}
	}, r.name, "beta", "--compression", "none", "--downtime", "1ms", "--patience", "1m")
	if err == nil || !aborted {
		t.Fatalf("it was aborted %t and ended %s: %v", aborted, m.Phase, err)
	}
	hosttest.Eventually(t, "beta keeps what has come", func() bool { return g.kept(t, "beta", r.name) != nil })
	if again := move("beta"); again.PagesFound < 64<<8*9/10 || again.WireBytes > whole.WireBytes*3/100 {
		t.Errorf("the second try found %d pages and sent %d bytes", again.PagesFound, again.WireBytes)
	}
	g.Do(t, "rm", "--force", r.name)
	g.nothingLeft(t, 0)
}

// filesThatAHostHasFromBeforeAreNotSent moves a tree with a volume away and back to where its files still are, as they were when it left.
func filesThatAHostHasFromBeforeAreNotSent(t *testing.T, g *ground) {
	const size = 64 << 20
	hosttest.Run(t, g.Workers[0].Host, "sh", "-c", "mkdir -p /srv/guest && head -c 64M /dev/urandom > /srv/guest/table")
	sum := func(host int) string {
		return hosttest.Run(t, g.Workers[host].Host, "sh", "-c", "head -c 64M /srv/guest/table | sha256sum")
	}
	want := sum(0)
	g.Do(t, "run", "guest", "--host", "alpha", "--volume", "/srv/guest:/data", "--", "sh", "-c", "while sleep .1; do echo line >> /data/table; done")
	move := func(to string) (sent uint64) {
		t.Helper()
		m := g.Move(t, "guest", to, "--compression", "none")
		for _, r := range m.Progress.Rounds {
			sent += r.WireBytes
		}
		return sent
	}
	if sent := move("beta"); sent < size {
		t.Errorf("the first move sent %d bytes", sent)
	}
	if sent := move("alpha"); sent > size/10 {
		t.Errorf("the way back sent %d bytes, though the files were there", sent)
	}
	if got := sum(0); got != want {
		t.Errorf("back home the files are %s, want %s", got, want)
	}
	g.Do(t, "rm", "--force", "guest")
	if left := hosttest.Run(t, g.Workers[0].Host, "sh", "-c", "ls -A /srv/guest"); left != "table" && left != "table\n" {
		t.Errorf("left in the volume: %s", left)
	}
	for _, w := range g.Workers {
		// The files from before were set aside, and the list of such directories outlives the workload.
		fixture.Sh(t, w.Host, "rm -rf /srv/guest* /var/lib/drover/set-aside.json")
	}
}
