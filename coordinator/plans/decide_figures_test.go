package plans

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/labels"
	"drover/internal/model/workload"
	bench "drover/testenv/bench/sample"
)

// All times here are simulated, and all draws seeded: every machine comes to the same figures.
var figures = flag.Bool("figures", false, "run the TestFigure tests at the size of docs/fleets.md")

func size(short, long int) int {
	if *figures {
		return long
	}
	return short
}

func seeded(seed int) *rand.Rand { return rand.New(rand.NewPCG(uint64(seed), 1)) }

func makespans(t *testing.T, draws, hosts, drained, each int, limit float64) {
	t.Helper()
	var ratios []float64
	for seed := range draws {
		f := newFleet(seeded(seed+1), hosts, each, 0.4, 64)
		f.focus(drained)
		took := f.run(drainOf(0, drained))
		if ratios = append(ratios, took.Seconds()/f.bound()); ratios[seed] > limit || f.stayed() > 0 || f.refusals > 0 {
			t.Errorf("draw %d: %s, and the links allow %.1f s; %d stayed, %d were refused", seed, took, f.bound(), f.stayed(), f.refusals)
		}
	}
	bench.Print(fmt.Sprintf("%d of %d hosts", drained, hosts), "", ratios...)
}

func TestFigureManyHostsDrainAsFastAsTheirLinks(t *testing.T) {
	limit := 1.15 // the busiest of few links is less busy
	if *figures {
		limit = 1.1
	}
	makespans(t, size(1, 5), size(100, 1000), size(10, 100), 10, limit)
}

func TestFigureSmallWorkloadsKeepALinkBusy(t *testing.T) { makespans(t, size(1, 5), 20, 2, 100, 1.3) }

func TestFigureARollingDrainMovesNearlyAllOnce(t *testing.T) {
	const hosts = 30
	for _, use := range []float64{0.4, 0.7}[:size(1, 2)] {
		f := newFleet(seeded(1), hosts, 10, use, 64)
		f.step = 100 * time.Millisecond
		for i := range hosts {
			for j := range f.Hosts {
				f.Hosts[j].DrainsNext, f.Hosts[j].Cordoned = max(0, j-i), false
			}
			if f.run(drainOf(i, 1)); f.stayed() > 0 {
				t.Errorf("host %d is not empty", i)
			}
		}
		moves := float64(len(f.Migrations)) / float64(len(f.Workloads))
		if bench.Print(fmt.Sprintf("rolling over %d hosts at %.0f %% use", hosts, 100*use), "moves/service", moves); moves > 1.05 {
			t.Fail()
		}
	}
}

func TestFigureHostsOfAllSizesTakeTheirPart(t *testing.T) {
	f := newFleet(seeded(1), size(30, 99), 10, 0.4, 32, 64, 256)
	f.step = 100 * time.Millisecond
	drained := size(6, 12)
	f.run(drainOf(0, drained))
	use := make([]float64, 3)
	for i, h := range f.Hosts[drained:] {
		use[i%3] += (1 - float64(f.sims[h.Name].free)/float64(h.Facts.MemoryTotal)) / float64((len(f.Hosts)-drained)/3)
	}
	if bench.Print("use of hosts of 32, 64 and 256 GiB after a drain", "", use...); slices.Max(use)-slices.Min(use) > 0.1 {
		t.Fail()
	}
}

func TestFigureAFullFleetDrains(t *testing.T) {
	stayed, foreseen, draws := map[bool]int{}, map[bool]int{}, size(5, 40)
	for _, lean := range []bool{false, true} {
		for seed := range draws {
			f := newFleet(seeded(seed), 8, 8, 0.7, 64)
			f.step = 100 * time.Millisecond
			for i := range f.Hosts {
				f.Hosts[i].Facts.Lean = lean
			}
			foreseen[lean] += 8 - Rehearse(Drain(drainOf(0, 1)), f.State).Forecast.Moves
			f.run(drainOf(0, 1))
			stayed[lean] += f.stayed()
		}
	}
	name := fmt.Sprintf("of %d services at 70 %% use, those that stay", 8*draws)
	bench.Print(name, "", stayed[true])
	bench.Print(name+", dry run", "", foreseen[true])
	bench.Print(name+" if targets need twice the memory", "", stayed[false])
	bench.Print(name+" if targets need twice the memory, dry run", "", foreseen[false])
	if stayed[true] >= stayed[false] || stayed[true] > foreseen[true] {
		t.Fail()
	}
}

func TestFigureADryRunForeseesTheEnd(t *testing.T) {
	for _, each := range []int{10, 100}[:size(1, 2)] {
		f := newFleet(seeded(1), 20, each, 0.4, 64)
		f.run(drainOf(0, 1)) // which measures a link
		said := Rehearse(Drain(drainOf(1, 2)), f.State).Forecast.Takes
		took := f.run(drainOf(1, 2))
		bench.Times(fmt.Sprint(each, " services a host"), took)
		bench.Times(fmt.Sprint(each, " services a host, dry run"), said)
		if (said - took).Abs() > took/4 {
			t.Fail()
		}
	}
}

// drawFleet draws 3 to 8 hosts in racks, groups with rules, and drains of some hosts, by one plan or by one each.
func drawFleet(r *rand.Rand) (f *decideFleet, drains []api.DrainRequest) {
	f = newFleet(r, 3+r.IntN(6), 1+r.IntN(3), 0.05+0.45*r.Float64(), 4+r.Int64N(6), 4+r.Int64N(6))
	f.step, f.Limit, f.Groups = 500*time.Millisecond, r.IntN(4), map[string]api.GroupRules{}
	f.fails = func() bool { return r.IntN(20) == 0 }
	for i := range f.Hosts {
		f.Hosts[i].Labels, f.Hosts[i].DrainsNext = labels.Set{"rack": fmt.Sprint(r.IntN(3))}, r.IntN(3)
	}
	for i := range 1 + r.IntN(4) {
		f.Groups[fmt.Sprint(i)] = api.GroupRules{Apart: []string{api.ApartByHost, "rack"}[r.IntN(2)], Moving: r.IntN(3)}
	}
	for i := range f.Workloads {
		f.Workloads[i].Group = fmt.Sprint(r.IntN(len(f.Groups)))
	}
	n := 1 + r.IntN(len(f.Hosts)/2)
	if r.IntN(3) == 0 {
		return f, []api.DrainRequest{drainOf(0, n)}
	}
	for i := range n {
		drains = append(drains, api.DrainRequest{Host: hostName(i), MaxParallel: r.IntN(3)})
	}
	return f, drains
}

// breach says which rule a move breaks that begins now, "" if none. It looks at the simulated truth alone.
func (f *decideFleet) breach(t *simTree, to string) string {
	rules, bound, room, moving := f.Groups[t.Group], map[*simTree]string{}, map[string]int64{}, 0
	for _, v := range f.moves {
		if bound[v.tree] = v.To; v.tree.Group == t.Group {
			moving++
		}
		room[v.To] += v.reserved - v.tree.Status.RSS // once it has ended
	}
	if rules.Moving > 0 && moving >= rules.Moving {
		return "too many of its group move"
	}
	hosts, domains := map[string]bool{}, map[string]bool{}
	domain := func(host string) string { return rules.Domain(host, f.sims[host].Labels) }
	for _, member := range f.trees {
		if host := cmp.Or(bound[member], member.Owner); member != t && member.Group == t.Group {
			hosts[host], domains[domain(host)] = true, true
		}
	}
	for name, h := range f.sims {
		better := hosts[to] && !hosts[name] || domains[domain(to)] && !domains[domain(name)]
		failed := slices.ContainsFunc(f.Migrations, func(m api.Migration) bool { return m.Workload == t.Name && m.Target == name })
		if better && !failed && !h.Cordoned && h.free+room[name] >= workload.LeanNeed(t.Status.Memory()) {
			return "it would be apart on " + name
		}
	}
	return ""
}

func TestFigureGroupsRulesHoldInDrawnFleets(t *testing.T) {
	draws, moves := size(500, 100_000), 0
	for seed := range draws {
		f, drains := drawFleet(seeded(seed))
		f.onStart = func(tree *simTree, to string) {
			moves++
			if why := f.breach(tree, to); why != "" {
				t.Fatalf("draw %d, at %s: %s goes to %s: %s", seed, f.Now.Sub(noon), tree.Name, to, why)
			}
		}
		if f.run(drains...) >= time.Hour {
			t.Fatalf("draw %d never ends", seed)
		}
	}
	bench.Print(fmt.Sprintf("moves in %d drawn fleets, none against a group's rule", draws), "", moves)
}

// BenchmarkPlanning places 1,000 workloads of 100 hosts: all of them as a dry run does, and those that begin first.
func BenchmarkPlanning(b *testing.B) {
	for _, hosts := range []int{1000, 10_000} {
		f := newFleet(seeded(1), hosts, 10, 0.4, 64)
		f.focus(100)
		p := &simPlan{Plan: api.Plan{Spec: withDefaults(Drain(drainOf(0, 100))), State: api.PlanScheduled}}
		for _, a := range Next(p.Plan, f.State) {
			f.do(p, a)
		}
		b.Run(fmt.Sprint("all/hosts=", hosts), func(b *testing.B) {
			for b.Loop() {
				Rehearse(p.Spec, f.State)
			}
		})
		b.Run(fmt.Sprint("first/hosts=", hosts), func(b *testing.B) {
			for b.Loop() {
				Next(p.Plan, f.State)
			}
		})
	}
}
