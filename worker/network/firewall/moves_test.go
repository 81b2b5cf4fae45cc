package firewall

import (
	"encoding/json"
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"drover/testenv/testseed/property"
)

// survey returns who reaches a service on a host, by way of the stored form.
func (s *site) survey(h *server, service Service, carried []Closure) Access {
	text, err := json.Marshal(s.read(h).Survey(s.t.Context(), service, carried))
	must(s.t, err)
	a, err := parseAccess(text)
	must(s.t, err)
	return a
}

func (a Access) reach(of attempt) Reach {
	return a.Doors[slices.IndexFunc(a.Doors, func(r Reach) bool { return r.Is(of.door()) })]
}

func (a Access) admits(of attempt) bool {
	r := a.reach(of)
	return !r.Closed.Union(r.Doubtful).Has(of.addr)
}

// tally counts what has become of the drawn cases.
type tally struct{ cases, pairs, changed, carried, opened, refused, probed int }

func TestTheSameClientsReachAServiceAfterItsMove(t *testing.T) {
	s, sum := newSite(t), &tally{}
	property.Check(t, func(r *rapid.T) {
		d := drawer{r, rapid.IntRange(0, 3).Draw(r, "unknown") == 3}
		address := rapid.SampledFrom([]netip.Addr{{}, serviceAt4, serviceAt6}).Draw(r, "address")
		onSource := d.firewall()
		onTarget := d.one(d.firewall(), d.firewall(), onSource, onSource+"\n"+d.firewall())
		r.Logf("on the source:\n%s\non the target:\n%s", onSource, onTarget)
		s.set(s.source, address, onSource)
		s.set(s.target, address, onTarget)
		s.move(r, address, onSource == onTarget, sum)
	})
	t.Logf("%+v", *sum)
	if sum.carried == 0 || sum.opened == 0 || sum.probed == 0 {
		t.Errorf("the drawn rules leave something untested: %+v", *sum)
	}
}

// move does what a move does with the firewalls, and what an operator does with a refusal's advice.
func (s *site) move(r *rapid.T, address netip.Addr, haveSameRules bool, sum *tally) {
	a, all := s.survey(s.source, serviceAt(address), nil), attemptsAt(address)
	before := s.reached(s.source, all, a.admits)
	for _, one := range all {
		if reach := a.reach(one); !reach.Doubtful.Has(one.addr) && before[one] != a.admits(one) {
			r.Fatalf("%s gets in: %t; but closed are %v", one, before[one], []Range(reach.Closed))
		}
	}
	differences := s.read(s.target).Compare(s.t.Context(), a, nil)
	if haveSameRules && len(differences) > 0 {
		r.Fatalf("the same rules differ: %+v", differences)
	}
	differences, wasOpened := s.followAdvice(r, a, differences)

	var closures []Closure
	refused := map[Port]bool{}
	for _, d := range differences {
		if c, isNeeded := d.Closure(a, false); isNeeded {
			closures = append(closures, c)
		}
		refused[d.Of()] = refused[d.Of()] || len(d.Unsure) > 0
	}
	var trials []Trial
	target := s.read(s.target)
	within(r, s.target.Host, func() (err error) {
		trials, err = target.Try(s.t.Context(), a)
		return err
	})
	if slices.ContainsFunc(trials, func(t Trial) bool { return !t.Passed }) || len(s.target.take()) > 0 {
		r.Fatalf("a probe is lost, or has reached a socket: %+v", trials)
	}
	if len(closures) > 0 {
		within(r, s.target.Host, func() error { return enforce(Closures{"db": closures}) })
		sum.carried++
	}

	isNeeded := func(one attempt) bool { return before[one] && !a.reach(one).IsUnused && !refused[one.port] }
	after := s.reached(s.target, all, isNeeded)
	for _, one := range all {
		if after[one] && !before[one] || !after[one] && isNeeded(one) {
			sum.changed++
			r.Errorf("%s got in: %t, and now: %t; the closures are %+v", one, before[one], after[one], closures)
		}
	}
	onward := s.survey(s.target, serviceAt(address), closures)
	for _, one := range all {
		if !onward.reach(one).Doubtful.Has(one.addr) && after[one] != onward.admits(one) {
			r.Fatalf("%s gets in: %t, and the next host would be told otherwise", one, after[one])
		}
	}
	sum.cases, sum.pairs, sum.probed = sum.cases+1, sum.pairs+len(all), sum.probed+len(trials)
	if wasOpened {
		sum.opened++
	}
	if slices.ContainsFunc(servedPorts, func(p Port) bool { return refused[p] }) {
		sum.refused++
	}
}

// followAdvice opens the target as its refusals say, until it shuts nobody out. It returns the differences that remain.
func (s *site) followAdvice(r *rapid.T, a Access, differences []Difference) (_ []Difference, wasOpened bool) {
	const maxRounds = 8
	for range maxRounds {
		script := ""
		for _, d := range differences {
			if len(d.ShutOut) > 0 {
				script += d.Opening + "\n"
			}
		}
		if script == "" {
			return differences, wasOpened
		}
		r.Logf("the advice is:\n%s", script)
		shell(r, s.target.Host, script)
		differences, wasOpened = s.read(s.target).Compare(s.t.Context(), a, nil), true
	}
	r.Fatalf("the advice does not help: %+v", differences)
	return nil, true
}
