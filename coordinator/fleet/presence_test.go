package fleet

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

var noon = time.Date(2026, 3, 7, 12, 0, 0, 0, time.UTC)

// said is a model of presence: all that hosts have said, which is looked through for every answer.
type said map[string][]workload.Status

func (s said) drop(host, name string) {
	s[host] = slices.DeleteFunc(s[host], func(st workload.Status) bool { return st.Name == name })
}

func (s said) copies(name, owner string) (out []api.Copy) {
	for host, all := range s {
		for _, st := range all {
			if st.Name == name && host != owner {
				out = append(out, api.Copy{Host: host, State: st.State, Epoch: st.Epoch})
			}
		}
	}
	slices.SortFunc(out, func(a, b api.Copy) int { return strings.Compare(a.Host, b.Host) })
	return out
}

func TestPresenceAnswersAsIfItLookedThroughAllThatHostsHaveSaid(t *testing.T) {
	r, p, model := rand.New(rand.NewPCG(1, 2)), newPresence(noon), said{}
	name := func(kind string, n int) string { return fmt.Sprintf("%s-%d", kind, r.IntN(n)) }
	status := func(name string) workload.Status {
		states := []workload.State{workload.Running, workload.Fenced, workload.Exited}
		return workload.Status{Name: name, State: states[r.IntN(len(states))], Epoch: migration.Epoch(r.IntN(9))}
	}
	for step := range 2000 {
		host, tree := name("host", 5), name("tree", 8)
		switch r.IntN(5) {
		case 0, 1:
			var all []workload.Status
			for i := range 8 {
				if r.IntN(2) == 0 {
					all = append(all, status(fmt.Sprintf("tree-%d", i)))
				}
			}
			p.yield(host, p.nextQuestion())
			p.Hear(api.Heartbeat{Facts: workerapi.HostFacts{Name: host}, Workloads: all}, 0, noon)
			model[host] = slices.Clone(all)
		case 2:
			st := status(tree)
			p.Note(host, st)
			model.drop(host, tree)
			model[host] = append(model[host], st)
		case 3:
			p.Drop(host, tree)
			model.drop(host, tree)
		case 4:
			p.Forget(host)
			delete(model, host)
		}
		host, tree = name("host", 5), name("tree", 8)
		if diff := cmp.Diff(model.copies(tree, host), p.Copies(tree, host)); diff != "" {
			t.Fatalf("step %d: copies of %s beside that on %s (-want +got):\n%s", step, tree, host, diff)
		}
		i := slices.IndexFunc(model[host], func(st workload.Status) bool { return st.Name == tree })
		got, known := p.Status(host, tree)
		if known != (i >= 0) || known && !cmp.Equal(got, model[host][i]) {
			t.Fatalf("step %d: %s on %s is %+v, known %t, want that of %+v", step, tree, host, got, known, model[host])
		}
	}
	for host := range model {
		p.Forget(host)
	}
	if len(p.trees) > 0 {
		t.Errorf("of hosts that were forgotten it still has %v", p.trees)
	}
}

func TestAnAnswerDoesNotReplaceThatToALaterQuestion(t *testing.T) {
	p := newPresence(noon)
	earlier := p.nextQuestion()
	p.Note("alpha", workload.Status{Name: "web", State: workload.Stopped})
	p.answered("alpha", "web", answer{&workload.Status{Name: "web", State: workload.Running}, earlier})
	if st, _ := p.Status("alpha", "web"); st.State != workload.Stopped {
		t.Errorf("web is %s", st.State)
	}
}
