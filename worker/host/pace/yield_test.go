package pace

import (
	"math"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// tree models a cgroup: the CPUs that it gets and the part of the time that it waits, while copying uses some CPUs.
type tree func(copying float64) (ran, waited float64)

// govern copies beside a tree on two CPUs, none of which is idle.
func govern(s Priority, usual float64, t tree) (share, waited float64) {
	return governBeside(2, s, usual, t)
}

// governBeside copies for ten seconds, while other programs want that many CPUs. It returns the mean share and the
// tree's mean wait.
func governBeside(others float64, s Priority, usual float64, t tree) (share, waited float64) {
	const samples = 200
	now := demand{lately: usual}
	g := newGovernor(yields[s], 2, []demand{now})
	var at, used, idled time.Duration
	for range samples {
		copying := min(g.share, 1) // it has no use for more
		r, w := t(copying)
		part := func(f float64) time.Duration { return time.Duration(f * float64(sampleEvery)) }
		at, used, now.ran, now.waited = at+sampleEvery, used+part(copying), now.ran+part(r), now.waited+part(w)
		share, waited = share+g.share/samples, waited+w/samples
		idled += part(max(0, 2-copying-r-others))
		g.adjust(at, used, idled, []demand{now})
	}
	return share, waited
}

func TestCopyingTakesWhatABusyWorkloadLeaves(t *testing.T) {
	steady := func(ran, waited float64) tree { return func(float64) (float64, float64) { return ran, waited } }
	saturating := func(copying float64) (float64, float64) { return 2 - copying, copying / 2 }
	for _, c := range []struct {
		why         string
		priority    Priority
		usual       float64
		tree        tree
		least, most float64 // the mean share
	}{
		{"no pressure information", Yielding, 0, steady(0, 0), 2, 2},
		{"it never waits", Yielding, 0, steady(1.9, 0), 2, 2},
		{"it serves a few requests", Yielding, 0, steady(0.2, 0.2), 2, 2},
		{"it takes turns with its client", Yielding, 0, steady(0.5, 0.4), 2, 2},
		{"it waited as much before", Yielding, 0.1, steady(0.9, 0.1), 2, 2},
		{"it wants all CPUs", Yielding, 0, saturating, 0.14, 0.16},
		{"it wants all CPUs, and must move", Pressing, 0, saturating, 0.6, 0.62},
		{"its threads wait for each other", Yielding, 1, steady(1.9, 1), 0.14, 0.16},
	} {
		if share, _ := govern(c.priority, c.usual, c.tree); share < c.least-0.001 || share > c.most+0.001 {
			t.Errorf("%s: copying gets %.3f CPUs, want %.2f to %.2f", c.why, share, c.least, c.most)
		}
	}
}

func TestCopyingFindsTheShareFromWhichAThreadLosesItsCPU(t *testing.T) {
	const knee = 0.5
	share, waited := govern(Yielding, 0, func(copying float64) (float64, float64) {
		lost := max(0, copying-knee) * 0.4
		return 1 - lost, lost
	})
	if share < 0.8*knee || waited > yields[Yielding].tolerance {
		t.Errorf("copying gets %.2f CPUs, and the thread waits for %.1f %% of the time", share, 100*waited)
	}
}

func TestCopyingTakesTheCPUsThatAreIdle(t *testing.T) {
	// A database with many connections: they wake up often, and all at once.
	share, _ := governBeside(0.2, Yielding, 0, func(float64) (float64, float64) { return 0.9, 0.4 })
	if share < 0.6 || share > 0.9 {
		t.Errorf("0.9 CPUs are left, and copying gets %.2f", share)
	}
}

func TestIdleTimeIsThatOfTheCPUsThatMayBeUsed(t *testing.T) {
	const stat = "cpu  9 0 9 700 70 0 0 0\ncpu0 3 0 3 100 10 0 0 0\ncpu1 3 0 3 200 20 0 0 0\ncpu9 3 0 3 400 40 0 0 0\nintr 1 2 3 4 5 6\n"
	if got := idleIn(stat, func(cpu int) bool { return cpu != 1 }); got != 550*tick {
		t.Errorf("they were idle for %s", got)
	}
}

func TestTheShareRecoversWhenTheWorkloadRests(t *testing.T) {
	samples := 0
	share, _ := govern(Yielding, 0, func(float64) (float64, float64) {
		if samples++; samples < 20 {
			return 2, 0.5
		}
		return 0, 0
	})
	if share < 1.5 {
		t.Errorf("copying gets %.2f CPUs", share)
	}
}

func TestDemandIsReadFromACgroupsFiles(t *testing.T) {
	group := t.TempDir()
	for name, text := range map[string]string{
		"cpu.stat":     "usage_usec 1500000\nuser_usec 1000000\n",
		"cpu.pressure": "some avg10=12.50 avg60=3.00 avg300=1.00 total=250000\nfull avg10=1.00 avg60=0.00 avg300=0.00 total=7\n",
	} {
		if err := os.WriteFile(filepath.Join(group, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	got := demands([]string{group, filepath.Join(group, "gone")})
	if d := got[0]; d.ran != 1500*time.Millisecond || d.waited != 250*time.Millisecond || math.Abs(d.lately-0.125) > 1e-9 {
		t.Errorf("got %+v", d)
	}
	if got[1] != (demand{}) {
		t.Errorf("a cgroup that is gone demands %+v", got[1])
	}
}
