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

// govern copies beside a tree on two CPUs for ten seconds. It returns the mean share and the tree's mean wait.
func govern(s Stance, usual float64, t tree) (share, waited float64) {
	const looks = 200
	now := demand{lately: usual}
	g := newGovernor(yields[s], 2, []demand{now})
	var at, used time.Duration
	for range looks {
		copying := min(g.share, 1) // it has no use for more
		r, w := t(copying)
		part := func(f float64) time.Duration { return time.Duration(f * float64(lookEvery)) }
		at, used, now.ran, now.waited = at+lookEvery, used+part(copying), now.ran+part(r), now.waited+part(w)
		share, waited = share+g.share/looks, waited+w/looks
		g.look(at, used, []demand{now})
	}
	return share, waited
}

func TestCopyingTakesWhatABusyWorkloadLeaves(t *testing.T) {
	steady := func(ran, waited float64) tree { return func(float64) (float64, float64) { return ran, waited } }
	saturating := func(copying float64) (float64, float64) { return 2 - copying, copying / 2 }
	for _, c := range []struct {
		why         string
		priority    Stance
		usual       float64
		tree        tree
		least, most float64 // the mean share
	}{
		{"no pressure information", Yielding, 0, steady(0, 0), 2, 2},
		{"it never waits", Yielding, 0, steady(1.9, 0), 2, 2},
		{"it serves a few requests", Yielding, 0, steady(0.2, 0.2), 2, 2},
		{"it takes turns with its client", Yielding, 0, steady(0.5, 0.4), 2, 2},
		{"it waited as much before", Yielding, 0.1, steady(0.9, 0.1), 2, 2},
		{"it wants all CPUs", Yielding, 0, saturating, 0.1, 0.12},
		{"it wants all CPUs, and must move", Pressing, 0, saturating, 0.6, 0.62},
		{"its threads wait for each other", Yielding, 1, steady(1.9, 1), 0.1, 0.12},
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

func TestTheShareRecoversWhenTheWorkloadRests(t *testing.T) {
	looks := 0
	share, _ := govern(Yielding, 0, func(float64) (float64, float64) {
		if looks++; looks < 20 {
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
