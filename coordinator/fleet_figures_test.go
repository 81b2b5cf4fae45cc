package coordinator

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/pprof"
	"strconv"
	"syscall"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/wait"
	"drover/testenv/bench/sample"
	"drover/transfer/link"
	workerapi "drover/worker/api"
)

var (
	fleetHosts   = flag.Int("fleet.hosts", 6, "hosts of TestFleetFigures")
	fleetRest    = flag.Duration("fleet.rest", 0, "for how long TestFleetFigures profiles the fleet at rest")
	fleetProfile = flag.String("fleet.profile", "", "file in which to keep that profile")
	fleetReal    = flag.Bool("fleet.real-time", false, "run by the clock, so that a lack of processors shows")
)

// TestFleetFigures prints what a fleet costs its coordinators; make bench-fleet runs it at their sizes. Simulated time passes
// only while nobody works, so that a busy machine changes little.
func TestFleetFigures(t *testing.T) {
	asks, answers := make(chan func()), make(chan struct{})
	defer close(asks)
	go func() { // the profiler needs the real clock
		for f := range asks {
			f()
			answers <- struct{}{}
		}
	}()
	measure := func(t *testing.T, f *manyHosts) {
		t.Logf("%d hosts, %d workloads; CPU time", len(f.hosts), 10*len(f.hosts))
		if *fleetRest > 0 {
			f.measureRest(func(f func()) { asks <- f; <-answers })
		}
		if !*fleetReal {
			f.measureCommands()
			f.measurePlanning()
		}
		if len(f.hosts) <= 1000 { // cutting links takes quadratic time
			f.measureFailover()
		}
	}
	if !*fleetReal {
		inFleet(t, *fleetHosts, measure)
		return
	}
	f := newFleet(t, *fleetHosts)
	defer func() { f.stop() }()
	measure(t, f)
}

// processorSeconds returns what the whole process spends while f runs.
func processorSeconds(f func()) float64 {
	var a, b syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &a)
	f()
	syscall.Getrusage(syscall.RUSAGE_SELF, &b)
	return float64(b.Utime.Nano()+b.Stime.Nano()-a.Utime.Nano()-a.Stime.Nano()) / 1e9
}

// measureRest divides the process's time among the coordinators and the hosts by the labels of their goroutines. The
// time of Go's collector and scheduler, which has no label, is divided in the same proportion.
func (f *manyHosts) measureRest(outside func(func())) {
	t, path := f.t, *fleetProfile
	if path == "" {
		path = filepath.Join(t.TempDir(), "profile")
	}
	file := must(os.Create(path))(t)
	defer file.Close()
	var tags []byte
	var err error
	outside(func() { err = pprof.StartCPUProfile(file) })
	must(0, err)(t)
	all := processorSeconds(func() { wait.Sleep(t.Context(), *fleetRest) }) / fleetRest.Seconds()
	outside(func() {
		pprof.StopCPUProfile()
		tags, err = exec.Command("go", "tool", "pprof", "-tags", "-unit=ms", path).Output()
	})
	must(0, err)(t)
	spent, labelled := map[string]float64{}, 0.0
	for _, m := range regexp.MustCompile(`([\d.]+)ms \(.*\): (\S+)`).FindAllStringSubmatch(string(tags), -1) {
		spent[m[2]] = must(strconv.ParseFloat(m[1], 64))(t)
		labelled += spent[m[2]]
	}
	leader := spent[f.leader().cfg.Name]
	sample.Print("at rest, leader", "ms", 1000*all*leader/labelled)
	sample.Print("at rest, a follower", "ms", 1000*all*(labelled-leader-spent["hosts"])/2/labelled)
	sample.Print("at rest, all with the hosts", "ms", 1000*all)
}

// measureCommands counts both ends of what a command asks: who leads, and then the call itself.
func (f *manyHosts) measureCommands() {
	t, ctx, leader := f.t, f.t.Context(), f.leader()
	leader.Coordinator.cfg.Workers = func(_ *link.Pool, h record.Host) workerapi.Calls { return f.hosts[h.Name] }
	c := f.api(leader.cfg.Name)
	command := func(name string, want int, ask func() int) {
		runtime.GC() // of the model hosts' garbage
		sample.Print(name, "ms", 1000*processorSeconds(func() {
			if must(c.Cluster(ctx))(t); ask() != want {
				t.Errorf("%s has not %d lines", name, want)
			}
		}))
	}
	command("workloads", 10*len(f.hosts), func() int { return len(must(c.Workloads(ctx))(t)) })
	command("hosts", len(f.hosts), func() int { return len(must(c.Hosts(ctx))(t)) })
	command("drain --dry-run", 10, func() (placed int) {
		for _, item := range must(c.Drain(ctx, api.DrainRequest{Host: "h-00000", DryRun: true}))(t).Items {
			if f.hosts[item.To] != nil {
				placed++
			}
		}
		return placed
	})
}

func (f *manyHosts) measureFailover() {
	t, was := f.t, f.leader()
	term, dials, unheard := was.node.Term(), f.dials.Load(), f.unheard.Load()
	began := f.powerOff(was)
	f.waitFor("a decision", func() bool {
		m := f.leader()
		if m == nil {
			return false
		}
		_, err := f.api(m.cfg.Name).Cordon(t.Context(), "h-00000", true)
		return err == nil
	})
	decided := time.Since(began)
	f.waitFor("all hosts are heard", f.allHeard)
	heard := time.Since(began)
	wait.Sleep(t.Context(), 2*time.Second)
	f.waitFor("somebody leads", func() bool { return f.leader() != nil })
	sample.Print("the leader dies: elections", "", f.leader().node.Term()-term)
	sample.Times("the leader dies: next decision", decided)
	sample.Times("the leader dies: all hosts heard", heard)
	sample.Print("the leader dies: new connections", "", f.dials.Load()-dials)
	sample.Print("the leader dies: beats lost", "", f.unheard.Load()-unheard)
}
