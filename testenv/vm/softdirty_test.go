package vm_test

import (
	"flag"
	"fmt"
	"hash/maphash"
	"math"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"drover/engine"
	"drover/engine/image"
	"drover/engine/inject"
	"drover/engine/track"
	"drover/internal/linux/freezer"
	"drover/internal/wait"
	"drover/testenv/internal/fixture"
	"drover/testenv/testseed"
	"drover/testenv/vm"
)

var drawnPrograms = flag.Int("programs", 0, "draw that many programs for each kernel and tracker; 0 draws a few for one of them")

// trackerOn is a tracker, and a kernel that has it.
type trackerOn struct {
	kernel  vm.Kernel
	tracker string
}

func (c trackerOn) String() string { return c.tracker + "_on_" + string(c.kernel) }

func TestNoPageOfADrawnProgramIsWronglyUnchanged(t *testing.T) {
	cases := []trackerOn{{vm.Debian12, "softdirty"}, {vm.Debian13, "softdirty"}, {vm.Debian13, "wp"}, {vm.Debian13ARM64, "wp"}}
	inside, programs := os.Getenv(insideEnv) != "", *drawnPrograms
	switch {
	case inside:
	case programs == 0:
		cases, programs = testseed.Next(t, cases[:2], 1), 12
	default:
		cases = testseed.Part(t, cases)
	}
	for _, c := range cases {
		t.Run(c.String(), func(t *testing.T) {
			if inside {
				drawPrograms(t, c.tracker, programs)
				return
			}
			m := started(t, func() (*vm.Machine, error) {
				return vm.Start(t.Context(), os.Stderr, vm.Options{Kernel: c.kernel, Megabytes: 1024, Bare: true})
			})
			installPrograms(t, m, []string{"./cmd/drover", "./testenv/victims/shuffle"})
			out, err := m.RunAloud(t.Context(), "env", insideEnv+"=1", fmt.Sprintf("%s=%d", testseed.SeedEnv, testseed.Seed(t)),
				installTests(t, m, thisPackage), "-test.v", "-test.run", "^"+strings.ReplaceAll(t.Name(), "/", "$/^")+"$", "-programs", strconv.Itoa(programs))
			if t.Logf("in the machine:\n%s", out); err != nil || !strings.Contains(out, "--- PASS: "+t.Name()) {
				t.Errorf("it has not passed: %v", err)
			}
		})
	}
}

// drawPrograms tracks drawn programs, on a machine with swap.
func drawPrograms(t *testing.T, tracker string, programs int) {
	const swapOn = "dd if=/dev/zero of=/swap bs=1M count=32 && chmod 600 /swap && mkswap /swap && swapon /swap"
	if out, err := exec.Command("sh", "-c", swapOn).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Cleanup(func() { fixture.Check(t, exec.Command("swapoff", "/swap").Run()) })
	open := func(tree engine.Tree) track.Exact {
		return track.NewWP(tree, func() (*inject.Injector, error) { return inject.Start(exec.Command("drover", "keeper", "inject")) }, nil)
	}
	if tracker == "softdirty" {
		if track.StayAttached() {
			t.Run("pid namespaces", pidNamespacesHangNobody) // before this process attaches the programs
		}
		keepsPrograms, _ := sleeper(t) // loading them for each tracker would take most of the time
		watchOf(t, keepsPrograms)
		fixture.Check(t, track.ProbeMMWatch())
		t.Run("events", eventsAreNoted)
		open = func(tree engine.Tree) track.Exact {
			exact, _ := track.AsExact(track.NewSoftDirty(tree))
			return exact
		}
	}
	draws := testseed.Rand(t)
	var sum verdict
	for range programs {
		seed := strconv.FormatUint(uint64(draws.Uint32()), 10)
		t.Run(seed, func(t *testing.T) {
			v := start(t, "shuffle", seed)
			for v.said(t)[0] == "" {
				wait.For(time.Millisecond)
			}
			c := &emittedCopy{tracker: open(v.tree), seed: maphash.MakeSeed(), pages: map[pageOf]uint64{}}
			defer c.tracker.Close()
			for range 4 { // like restore points
				for range 2 + draws.IntN(2) {
					wait.For(time.Duration(draws.IntN(3000)) * time.Microsecond)
					if st, err := c.tracker.Round(t.Context(), c.take); err != nil || st.Tracker != tracker || st.Fallback != "" {
						t.Fatalf("%+v, %v", st, err)
					}
				}
				wait.For(time.Duration(draws.IntN(3000)) * time.Microsecond)
				c.compareFrozen(t, v.tree, &sum)
			}
			if t.Failed() {
				t.Log("the program says:", v.said(t))
			}
		})
	}
	t.Logf("%d programs: of %d pages in their freezes %d were unchanged, %d of them wrongly", programs, sum.pages, sum.unchanged, sum.wrong)
	if sum.unchanged < sum.pages/4 {
		t.Error("too few pages were unchanged to prove anything")
	}
}

type verdict struct{ pages, unchanged, wrong uint64 }

type pageOf struct {
	space image.Space
	addr  uint64
}

// emittedCopy has the hash of each page as a tracker last emitted it.
type emittedCopy struct {
	tracker track.Exact
	seed    maphash.Seed
	pages   map[pageOf]uint64
}

func (c *emittedCopy) take(s image.Space, addr uint64, data []byte) error {
	for page := range slices.Chunk(data, image.PageSize) {
		c.pages[pageOf{s, addr}] = maphash.Bytes(c.seed, page)
		addr += image.PageSize
	}
	return nil
}

// compareFrozen freezes the tree, and compares each page that the tracker takes for unchanged with the copy.
func (c *emittedCopy) compareFrozen(t *testing.T, tree engine.Tree, sum *verdict) {
	fixture.Check(t, freezer.Hold(tree.Cgroup))
	defer func() { fixture.Check(t, freezer.Release(tree.Cgroup)) }()
	for events := []byte(nil); !strings.Contains(string(events), "frozen 1"); wait.For(100 * time.Microsecond) {
		var err error
		events, err = os.ReadFile(tree.Cgroup + "/cgroup.events")
		fixture.Check(t, err)
	}
	changes, err := c.tracker.Changed(t.Context())
	fixture.Check(t, err)
	st := changes.Stats()
	sum.pages, sum.unchanged = sum.pages+st.Scanned, sum.unchanged+st.Scanned-st.Emitted
	fixture.Check(t, changes.HandOver(t.Context(), c.take))

	still, err := track.OpenStill(tree)
	fixture.Check(t, err)
	defer still.Close()
	spaces := map[image.Space]bool{}
	for p := range c.pages {
		spaces[p.space] = true
	}
	page := make([]byte, image.PageSize)
	for s := range spaces {
		fixture.Check(t, changes.Split(s, 0, math.MaxInt64, func(start, end uint64, same bool) error {
			for addr := start; same && addr < end; addr += image.PageSize {
				if err := still.Read(s, addr, page); err != nil {
					return err
				}
				if maphash.Bytes(c.seed, page) != c.pages[pageOf{s, addr}] {
					if sum.wrong++; !t.Failed() {
						t.Errorf("page %#x of %s counts as unchanged, and is not what was emitted", addr, s)
					}
				}
			}
			return nil
		}))
	}
}
