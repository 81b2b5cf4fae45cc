package placement

import (
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"drover/coordinator/api"
	"drover/internal/model/reason"
	"drover/testenv/testseed/property"
	workerapi "drover/worker/api"
)

const gib = 1 << 30

// host is an up host with CRIU 4.2.1 and that much of 32 GiB free.
func host(name string, free int64, with ...func(*api.Host)) api.Host {
	h := api.Host{Name: name, State: "up"}
	h.Facts.MemoryFree, h.Facts.MemoryTotal, h.Facts.Engine.Version = free, 32*gib, "4.2.1"
	for _, f := range with {
		f(&h)
	}
	return h
}

func cordoned(h *api.Host) { h.Cordoned = true }
func silent(h *api.Host)   { h.State = "silent" }
func unheard(h *api.Host)  { h.Facts = workerapi.HostFacts{} }
func older(h *api.Host)    { h.Facts.Engine.Version = "4.1.1" }
func started(h *api.Host)  { h.Facts.Engine.Version = "" }
func without(h *api.Host)  { h.Facts.Engine.Version, h.Facts.Engine.Engine = "", "criu" }

func stores(memory, disk int64) func(*api.Host) {
	return func(h *api.Host) { h.Facts.Stores = &workerapi.Stores{Memory: memory, Spill: disk} }
}

// asked is a Question with what is known of hosts, by their names.
type asked struct {
	Memory, Store       int64
	Source, Version     string
	Exclude             map[string]string
	Reserved            map[string]int64
	Incoming, Workloads map[string]int
}

func (a asked) of(hosts []api.Host) (*Fleet, Question) {
	f := NewFleet(hosts)
	for i := range f.hosts {
		h := &f.hosts[i]
		h.Reserved, h.Workloads = a.Reserved[h.Name], a.Workloads[h.Name]+a.Incoming[h.Name]
	}
	return f, Question{Memory: a.Memory, Store: a.Store, Source: a.Source, Version: a.Version, Exclude: a.Exclude}
}

func choose(hosts []api.Host, a asked) (best string, not []Rejection) {
	f, q := a.of(hosts)
	for _, h := range f.hosts {
		if why := h.why(h.fit(&q), &q); why.Code != "" {
			not = append(not, Rejection{Host: h.Name, Reason: why})
		}
	}
	return f.Choose(q).Now, not
}

func TestChoose(t *testing.T) {
	three := []api.Host{host("gamma", 20*gib), host("alpha", 10*gib), host("beta", 20*gib)}
	for _, c := range []struct {
		why   string
		hosts []api.Host
		q     asked
		want  string
		not   string // what the rejections say
	}{
		{"the most free memory wins", []api.Host{host("alpha", 4*gib), host("beta", 30*gib)}, asked{Memory: gib}, "beta", ""},
		{"a tie goes by name", three, asked{Memory: gib}, "beta", ""},
		{"among equals the one with fewer workloads", three, asked{Workloads: map[string]int{"beta": 2, "gamma": 1}}, "gamma", ""},
		{"moves under way count as workloads", three, asked{Incoming: map[string]int{"beta": 1}}, "gamma", ""},
		{"a little less memory but fewer workloads", []api.Host{host("alpha", 20*gib), host("beta", 18*gib)}, asked{Workloads: map[string]int{"alpha": 1}}, "beta", ""},
		{"much less memory is not made up for", three, asked{Workloads: map[string]int{"beta": 9, "gamma": 9}}, "beta", ""},
		{"not where it is", three, asked{Source: "beta"}, "gamma", "beta: it is there already"},
		{"not on a cordoned host", []api.Host{host("alpha", gib), host("beta", 9*gib, cordoned)}, asked{}, "alpha", "beta: it is cordoned"},
		{"not on a silent host", []api.Host{host("alpha", gib), host("beta", 9*gib, silent)}, asked{}, "alpha", "beta: it is silent"},
		{"not where the doctor said no", three, asked{Exclude: map[string]string{"beta": "libc differs", "gamma": "no avx2"}}, "alpha", "beta: libc differs; gamma: no avx2"},
		{"not with another CRIU", []api.Host{host("alpha", gib), host("beta", 9*gib, older)}, asked{Version: "4.2.1"}, "alpha", "beta: it has CRIU 4.1.1, the source has 4.2.1"},
		{"with a newer CRIU", []api.Host{host("beta", gib)}, asked{Version: "4.2.0"}, "beta", ""},
		{"not without CRIU", []api.Host{host("alpha", gib), host("beta", 9*gib, without)}, asked{Version: "4.2.1"}, "alpha", "beta: it has CRIU none, the source has 4.2.1"},
		{"not before it has looked", []api.Host{host("alpha", gib), host("beta", 9*gib, started)}, asked{Version: "4.2.1"}, "alpha", "beta: it has not said yet which CRIU it has"},
		{"promised memory is not free", three, asked{Memory: 5 * gib, Reserved: map[string]int64{"beta": 16 * gib, "gamma": 14 * gib}}, "alpha", "beta: 20480 MiB free, but 16384 MiB of it is promised to moves under way; 5120 MiB needed"},
		{"nothing fits", three, asked{Memory: 30 * gib}, "", "alpha: 10240 MiB free, 30720 MiB needed; beta: 20480 MiB free, 30720 MiB needed; gamma: 20480 MiB free, 30720 MiB needed"},
		{"not with less than it needs for stores", []api.Host{host("alpha", 9*gib, stores(gib, 0)), host("beta", 9*gib, stores(2*gib, 0))}, asked{Memory: 4 * gib, Store: 2 * gib}, "beta", "alpha: 1024 MiB free for stores, 2048 MiB needed"},
		{"a disk makes up for memory", []api.Host{host("alpha", 3*gib, stores(gib, 4*gib)), host("beta", 3*gib)}, asked{Memory: 4 * gib, Store: 2 * gib}, "alpha", "beta: 3072 MiB free, 4096 MiB needed"},
		{"but not for the tree's own", []api.Host{host("alpha", gib, stores(gib, 9*gib))}, asked{Memory: 4 * gib, Store: 2 * gib}, "", "alpha: 1024 MiB free, 2048 MiB needed"},
		{"no hosts", nil, asked{}, "", "there are no hosts"},
	} {
		f, q := c.q.of(c.hosts)
		got := f.Choose(q).Now
		if got != c.want {
			t.Errorf("%s: got %q, want %q", c.why, got, c.want)
		}
		if not, _ := f.WhyNot(q); c.not != "" && not != c.not {
			t.Errorf("%s: rejections %q, want %q", c.why, not, c.not)
		}
	}
}

func TestARejectionHasItsCode(t *testing.T) {
	since := time.Date(2026, 3, 7, 12, 0, 0, 0, time.UTC)
	gone := host("beta", gib, silent)
	gone.Reasons = []reason.Reason{{Code: reason.HostSilent, Text: "host beta has not been heard of", Since: since, Command: "see"}}
	tooOld := host("beta", gib)
	tooOld.Reasons = []reason.Reason{{Code: reason.OlderRelease}}
	for _, c := range []struct {
		host api.Host
		q    asked
		want string
	}{
		{host("beta", gib), asked{Source: "beta"}, reason.AlreadyThere},
		{host("beta", gib), asked{Exclude: map[string]string{"beta": "no avx2"}}, reason.DoctorRefuses},
		{host("beta", gib, cordoned), asked{}, reason.HostCordoned},
		{gone, asked{}, reason.HostSilent},
		{tooOld, asked{}, reason.OlderRelease},
		{host("beta", gib, unheard), asked{}, reason.WaitsForHost},
		{host("beta", gib, older), asked{Version: "4.2.1"}, reason.EngineDiffers},
		{host("beta", gib), asked{Memory: 2 * gib}, reason.MemoryShort},
		{host("beta", 2*gib), asked{Memory: 2 * gib, Reserved: map[string]int64{"beta": 1}}, reason.MemoryShort},
	} {
		_, not := choose([]api.Host{c.host}, c.q)
		if len(not) != 1 || not[0].Code != c.want {
			t.Errorf("got %+v, want %s", not, c.want)
		}
	}
	if r, ok := fitOn(host("beta", gib), Question{Only: []string{"gamma"}}); ok || r.Code != reason.NoHostFits {
		t.Errorf("a host that was not named: %+v", r)
	}
	if _, not := choose([]api.Host{gone}, asked{}); !not[0].Since.Equal(since) || not[0].Command != "see" || not[0].String() != "beta: it is silent" {
		t.Errorf("a silent host is rejected since %s: %+v", not[0].Since, not[0])
	}
}

func TestAPersonMayNameACordonedHostButNoneThatCannotTakeIt(t *testing.T) {
	if r, ok := fitOn(host("beta", gib, cordoned), Question{}); !ok {
		t.Errorf("refused: %v", r)
	}
	if r, ok := fitOn(host("beta", gib, unheard), Question{}); ok || !r.Passing {
		t.Errorf("a host that a new leader has not heard of yet: ok %v, %+v", ok, r)
	}
	if r, ok := fitOn(host("beta", gib, silent), Question{}); ok || !r.Passing {
		t.Errorf("a silent host: ok %v, %+v", ok, r)
	}
	if r, ok := fitOn(host("beta", gib), Question{Memory: 2 * gib}); ok || r.Passing || !strings.Contains(r.Text, "2048 MiB needed") {
		t.Errorf("too little memory: ok %v, %+v", ok, r)
	}
}

func TestTheAnswerDoesNotDependOnTheOrderOfHostsAndAlwaysFits(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		var hosts []api.Host
		q := asked{Memory: rapid.Int64Range(0, 4).Draw(t, "need") * gib, Workloads: map[string]int{}, Reserved: map[string]int64{}}
		for _, name := range []string{"a", "b", "c", "d", "e"} {
			h := host(name, rapid.Int64Range(0, 8).Draw(t, "free")*gib)
			h.Cordoned = rapid.Bool().Draw(t, "cordoned")
			q.Workloads[name] = rapid.IntRange(0, 3).Draw(t, "workloads")
			q.Reserved[name] = rapid.Int64Range(0, 3).Draw(t, "reserved") * gib
			hosts = append(hosts, h)
		}
		got, not := choose(hosts, q)
		shuffled := rapid.Permutation(hosts).Draw(t, "order")
		if again, _ := choose(shuffled, q); again != got {
			t.Fatalf("%q in one order, %q in another", got, again)
		}
		i := slices.IndexFunc(hosts, func(h api.Host) bool { return h.Name == got })
		switch {
		case got == "" && len(not) != len(hosts):
			t.Fatalf("no host was chosen, but only %d of %d rejected", len(not), len(hosts))
		case got != "" && (hosts[i].Cordoned || hosts[i].Facts.MemoryFree-q.Reserved[got] < q.Memory):
			t.Fatalf("%s was chosen and cannot take it", got)
		}
	})
}

// fitOn calls Host.Fit for a host without bookkeeping.
func fitOn(h api.Host, q Question) (Rejection, bool) { return (&Host{Host: &h}).Fit(q) }
