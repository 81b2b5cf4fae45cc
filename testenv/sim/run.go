package sim

import (
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
)

// Failure is a schedule in which a rule was broken.
type Failure struct {
	Seed     uint64
	Tape     []uint16 // its choices
	Services bool     // the schedule is one of a service
	Cold     bool     // with cold moves
	Err      error
	Trace    []string // what happened
}

// servicesWord begins the tape of a service in its written form.
const servicesWord = "service"

// coldWord follows it if the schedule has cold moves.
const coldWord = "cold"

func (f *Failure) variety() variety { return variety{f.Services, f.Cold} }

// String formats the failure as in testdata: the violation, the tape and the trace.
func (f *Failure) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "seed %d: %v (%d choices)\ntape:", f.Seed, f.Err, len(f.Tape))
	if f.Services {
		b.WriteString(" " + servicesWord)
	}
	if f.Cold {
		b.WriteString(" " + coldWord)
	}
	for _, v := range f.Tape {
		fmt.Fprintf(&b, " %d", v)
	}
	for _, line := range f.Trace {
		fmt.Fprintf(&b, "\n%s", line)
	}
	return b.String()
}

// Run tries n seeds starting at first, on all CPUs. It stops at a failure and shrinks it.
func Run(first uint64, n int) (*Coverage, *Failure) { return runSeeds(first, n, variety{}) }

// RunServices is like Run, but the workload is a service that its supervisor restarts.
func RunServices(first uint64, n int) (*Coverage, *Failure) {
	return runSeeds(first, n, variety{services: true})
}

// RunCold is like RunServices, but most moves are cold.
func RunCold(first uint64, n int) (*Coverage, *Failure) {
	return runSeeds(first, n, variety{services: true, cold: true})
}

func runSeeds(first uint64, n int, v variety) (*Coverage, *Failure) {
	var next atomic.Uint64
	var failed atomic.Pointer[Failure]
	total := &Coverage{}
	var mu sync.Mutex
	var all sync.WaitGroup
	const batch = 64
	for range runtime.GOMAXPROCS(0) {
		all.Go(func() {
			mine := &Coverage{}
			for failed.Load() == nil {
				from := next.Add(batch) - batch
				for i := from; i < min(from+batch, uint64(n)); i++ {
					if f := try(first+i, v, mine); f != nil {
						failed.CompareAndSwap(nil, f)
						break
					}
				}
				if from >= uint64(n) {
					break
				}
			}
			mu.Lock()
			defer mu.Unlock()
			total.Add(mine)
		})
	}
	all.Wait()
	f := failed.Load()
	if f != nil {
		f.shrink()
	}
	return total, f
}

// try runs the schedule of a seed.
func try(seed uint64, v variety, cover *Coverage) *Failure {
	w := newWorld(bySeed(seed, v), cover, false)
	err := w.run()
	w.end()
	if err == nil {
		return nil
	}
	return &Failure{Seed: seed, Tape: w.tape, Services: v.services, Cold: v.cold, Err: err}
}

// Replay runs a tape and returns its trace.
func Replay(tape []uint16) (trace []string, err error) { return replay(tape, variety{}) }

func replay(tape []uint16, v variety) (trace []string, err error) {
	w := newWorld(byTape(tape, v), &Coverage{}, true)
	err = w.run()
	return w.trace, err
}
