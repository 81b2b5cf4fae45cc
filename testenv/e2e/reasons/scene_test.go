package reasons

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
)

var (
	all      = flag.Bool("all", false, "make all situations, not only the quick ones, and time drover explain")
	patience = flag.Duration("patience", hosttest.Patience, "how long to wait for a situation")
)

func TestExplainGivesTheCauseAndTheNextCommand(t *testing.T) {
	stories := map[string]func(*scene){"quick": quick, "advice": advice}
	if *all {
		stories["moves"], stories["plans"], stories["deaths"] = moves, plans, deaths
		stories["maintenances"], stories["coordinators"] = maintenances, coordinators
	}
	drover, times := hosttest.Build(t, "./cmd/drover"), &timings{}
	t.Cleanup(func() {
		if slices.Sort(times.all); len(times.all) > 0 {
			fmt.Printf("%d situations; drover explain took %s in the median one, %s in the slowest\n",
				len(times.all), times.all[len(times.all)/2], times.all[len(times.all)-1])
		}
	})
	for name, story := range stories {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := cluster.Options{Drover: drover, Coordinators: []string{"ceres"}, Workers: []string{"alpha", "beta"}}
			if name == "coordinators" {
				o.Coordinators = append(o.Coordinators, "pallas", "vesta")
			}
			c, err := cluster.New(t.Context(), hosttest.Bed(t), o)
			if err != nil {
				t.Fatal(err)
			}
			story(&scene{Cluster: c, t: t, times: times, alpha: c.Workers[0], beta: c.Workers[1]})
		})
	}
}

type timings struct {
	mu  sync.Mutex
	all []time.Duration
}

// scene is a cluster in which one story happens.
type scene struct {
	*cluster.Cluster
	t           *testing.T
	times       *timings
	alpha, beta *cluster.Member
}

func (s *scene) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// try runs drover with the words of line, and then more.
func (s *scene) try(line string, more ...string) (string, error) {
	return s.Drover(s.t.Context(), append(strings.Fields(line), more...)...)
}

// until repeats f until it succeeds, and fails the test with its last error if it never does.
func (s *scene) until(f func() error) {
	s.t.Helper()
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(*patience); ; <-tick.C {
		if err := f(); err == nil || time.Now().After(end) {
			s.check(err)
			return
		}
	}
}

// do repeats a command until it succeeds: on a slow machine, any host may be silent for a moment.
func (s *scene) do(line string, more ...string) {
	s.t.Helper()
	s.until(func() error {
		_, err := s.try(line, more...)
		return err
	})
}

// prints repeats a command until its output or its error has a text.
func (s *scene) prints(line, want string) {
	s.t.Helper()
	s.until(func() error {
		if out := fmt.Sprint(s.try(line)); !strings.Contains(out, want) {
			return fmt.Errorf("drover %s does not print %q:\n%s", line, want, out)
		}
		return nil
	})
}

// sleeper starts a small workload.
func (s *scene) sleeper(name, host string) {
	s.t.Helper()
	s.do("run " + name + " --host " + host + " -- sleep 100000")
}

func (s *scene) apply(plan string) {
	s.t.Helper()
	s.check(os.WriteFile(s.Coordinators[0].Path("/root/plan.yaml"), []byte(plan), 0o600))
	s.do("apply /root/plan.yaml --detach")
}

// explains waits until a thing's explanation has a cause with that code, that text in its sentence and next in its
// command. A cause without a next command must be a wait that ends by itself.
func (s *scene) explains(situation, thing, code, text, next string) {
	s.t.Helper()
	s.until(func() error {
		out, err := s.try("explain --json", thing)
		var e api.Explanation
		if json.Unmarshal([]byte(out), &e) == nil && slices.ContainsFunc(e.Causes, func(c api.Cause) bool {
			return c.Code == code && strings.Contains(c.Text, text) && strings.Contains(c.Command, next) &&
				(next != "" || c.Waits())
		}) {
			return nil
		}
		return fmt.Errorf("%s: want %s, %q, %q; got %s", situation, code, text, next, fmt.Sprint(out, err))
	})
	if *all {
		s.measure(situation, thing)
	}
}

// measure times drover explain inside the host, from its start to its end, and notes the median of three runs.
func (s *scene) measure(situation, thing string) {
	s.t.Helper()
	const script = `TIMEFORMAT=%Rs; exec 2>&1; for i in 1 2 3; do time drover explain "$0" &>/tmp/out; done; cat /tmp/out`
	lines := strings.SplitN(hosttest.Run(s.t, s.Coordinators[0].Host, "bash", "-c", script, thing), "\n", 4)
	var took []time.Duration
	for _, line := range lines[:3] {
		d, err := time.ParseDuration(line)
		s.check(err)
		took = append(took, d)
	}
	slices.Sort(took)
	s.t.Logf("%s (%s):\n%s", situation, took[1], lines[3])
	s.times.mu.Lock()
	defer s.times.mu.Unlock()
	s.times.all = append(s.times.all, took[1])
}

// fixedBy checks that a thing's next command is that one, runs it, and waits until the cause is gone.
func (s *scene) fixedBy(situation, thing, code, text, command string) {
	s.t.Helper()
	s.explains(situation, thing, code, text, "drover "+command)
	s.do(command)
	s.until(func() error {
		out, err := s.try("explain --json", thing)
		if strings.Contains(out, `"`+code+`"`) {
			return fmt.Errorf("%s: drover %s has not helped: %s", situation, command, out)
		}
		return err
	})
}
