package reasons

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

var all = flag.Bool("all", false, "make all situations, not only the quick ones, and time drover explain")

func TestExplainGivesTheCauseAndTheNextCommand(t *testing.T) {
	stories := map[string]func(*scene){"quick": func(s *scene) { advice(s); quick(s) }}
	if *all {
		stories["moves"], stories["plans"], stories["deaths"] = moves, plans, deaths
		stories["maintenances"], stories["coordinators"] = maintenances, coordinators
		stories["losses"] = lostAdvice
	}
	times := &timings{}
	t.Cleanup(func() {
		if slices.Sort(times.all); len(times.all) > 0 {
			fmt.Printf("%d situations; drover explain took %s in the median one, %s in the slowest\n",
				len(times.all), times.all[len(times.all)/2], times.all[len(times.all)-1])
		}
	})
	for name, story := range stories {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var o cluster.Options
			if name == "coordinators" {
				o.Coordinators = []string{"ceres", "pallas", "vesta"}
			}
			story(&scene{Cluster: fixture.New(t, o), t: t, times: times})
		})
	}
}

type timings struct {
	mu  sync.Mutex
	all []time.Duration
}

// scene is a cluster in which one story happens.
type scene struct {
	*fixture.Cluster
	t     *testing.T
	times *timings
}

// do is Do for the words of line, and then more.
func (s *scene) do(line string, more ...string) string {
	s.t.Helper()
	return s.Do(s.t, append(strings.Fields(line), more...)...)
}

// fails runs a command that must fail with an error of a kind, and say a text.
func (s *scene) fails(kind errs.Kind, line, says string) {
	s.t.Helper()
	if a := s.Ask(s.t, strings.Fields(line)...); !a.Is(kind) || !strings.Contains(a.Out+a.Complaint, says) {
		s.t.Fatalf("drover %s is not %s with %q: %s", line, kind, says, a)
	}
}

// shows waits until a view, such as drover top, has a text.
func (s *scene) shows(view, want string) {
	s.t.Helper()
	fixture.Until(s.t, "drover "+view+" has "+want, func(context.Context) error {
		if a := s.Ask(s.t, strings.Fields(view)...); !strings.Contains(a.Out+a.Complaint, want) {
			return fmt.Errorf("%s", a)
		}
		return nil
	})
}

// ends waits until a workload's newest migration has ended, which must be in that phase.
func (s *scene) ends(name string, want migration.Phase) {
	s.t.Helper()
	newest := fixture.Read(s.t, s.Cluster, fixture.Of((*client.Client).Migrations, name))[0]
	if m := s.AwaitEnd(s.t, newest.ID); m.Phase != want {
		s.t.Fatalf("%s has ended as %s, not as %s: %s", m.ID, m.Phase, want, m.Reason)
	}
}

// rollsBack waits until a workload's newest migration is rolled back, and drover explain says so.
func (s *scene) rollsBack(name string) {
	s.t.Helper()
	s.ends(name, migration.RolledBack)
	s.shows("explain "+name, "rolled back")
}

// reboot boots a worker's host, after cutting its power if it is up.
func (s *scene) reboot(m *cluster.Member) {
	s.t.Helper()
	if m.Up() {
		fixture.Check(s.t, m.Kill(s.t.Context()))
	}
	fixture.Check(s.t, m.PowerOn(s.t.Context()))
	s.AwaitUp(s.t, m.Name)
}

// sleeper starts a small workload.
func (s *scene) sleeper(name, host string) {
	s.t.Helper()
	s.do("run " + name + " --host " + host + " -- sleep 100000")
}

func (s *scene) apply(plan string) {
	s.t.Helper()
	fixture.Check(s.t, os.WriteFile(s.Coordinators[0].Path("/root/plan.yaml"), []byte(plan), 0o600))
	s.do("apply /root/plan.yaml --detach")
}

// awaitCauses waits until what drover explain says of a thing satisfies holds. The command also explains when it fails
// for want of a leader.
func (s *scene) awaitCauses(what, thing string, holds func(causes []api.Cause, succeeded bool) bool) {
	s.t.Helper()
	fixture.Until(s.t, what, func(context.Context) error {
		a := s.Ask(s.t, "explain", "--json", thing)
		var e api.Explanation
		if json.Unmarshal([]byte(a.Out), &e) != nil || !holds(e.Causes, a.Code == 0) {
			return fmt.Errorf("%s", a)
		}
		return nil
	})
}

// explains waits until a thing's explanation has a cause with a code, whose sentence has the fact and whose command has
// next. A cause without a next command must be a wait that ends by itself.
func (s *scene) explains(situation, thing, code, fact, next string) {
	s.t.Helper()
	s.awaitCauses(fmt.Sprintf("%s: %s, %q, %q", situation, code, fact, next), thing, func(causes []api.Cause, _ bool) bool {
		return slices.ContainsFunc(causes, func(c api.Cause) bool {
			return c.Code == code && strings.Contains(c.Text, fact) && strings.Contains(c.Command, next) && (next != "" || c.Waits())
		})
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
		fixture.Check(s.t, err)
		took = append(took, d)
	}
	slices.Sort(took)
	s.t.Logf("%s (%s):\n%s", situation, took[1], lines[3])
	s.times.mu.Lock()
	defer s.times.mu.Unlock()
	s.times.all = append(s.times.all, took[1])
}

// fixedBy checks that a thing's next command is that one, runs it, and waits until the cause is gone.
func (s *scene) fixedBy(situation, thing, code, fact, command string) {
	s.t.Helper()
	s.explains(situation, thing, code, fact, "drover "+command)
	s.do(command)
	s.awaitCauses(situation+": drover "+command+" has helped", thing, func(causes []api.Cause, succeeded bool) bool {
		return succeeded && !slices.ContainsFunc(causes, func(c api.Cause) bool { return c.Code == code })
	})
}
