package firewall

import (
	"bytes"
	"context"
	"maps"
	"net/netip"
	"slices"
)

// Closure keeps clients away from a door.
type Closure struct {
	Door
	Clients Clients `json:"clients"`
	// Besides is the service's own address, which does not count among its host's.
	Besides netip.Addr `json:"besides,omitzero"`
	// MayBeClient is the Listener's. Such a closure does not outlast its socket in the next move.
	MayBeClient bool `json:"may_be_client,omitempty"`
}

// Difference is how a target would treat the clients of one door otherwise than the source does.
type Difference struct {
	Reach
	// MustClose says that the source keeps clients out, and that the target treats the port otherwise.
	MustClose bool
	// ShutOut are the clients that the source lets in, and the target does not, or unless IsCertain may not. Blockers has the
	// target's rules for them, and Opening the commands that let them in.
	ShutOut   Clients
	IsCertain bool
	Blockers  []string
	Opening   string
	// Unsure are the clients for whom the source has rules that are not understood, and that the target lacks.
	Unsure Clients
	// Detours has the rules of either host that lead other ports to the door, if they could change who reaches it.
	Detours []string
}

// Closure returns what keeps the door as closed as on the source. Unless trustsTarget is set, that includes Unsure.
func (d Difference) Closure(a Access, trustsTarget bool) (c Closure, isNeeded bool) {
	c = Closure{Door: d.Door, Clients: d.Closed, Besides: a.Address, MayBeClient: d.MayBeClient}
	c.Forward = nil
	if len(d.Unsure) > 0 && !trustsTarget {
		c.Clients = c.Clients.Union(d.Doubtful)
		return c, true
	}
	return c, d.MustClose
}

// Compare returns the differences between who reaches a service now, and who would on this host. coming are the addresses that
// the service's set brings along.
func (h *Host) Compare(ctx context.Context, a Access, coming []netip.Addr) (all []Difference) {
	texts, differs := texts{}, map[Port]bool{}
	for _, r := range a.Doors {
		d, j := h.compare(r, addresses{a.Address, coming})
		if len(d.ShutOut) > 0 {
			causes := j.blockersOf(d.ShutOut)
			d.Blockers, d.Opening, d.IsCertain = texts.ofCauses(ctx, causes), opening(d, causes), !d.ShutOut.meets(j.doubtful)
		}
		all, differs[r.Of()] = append(all, d), differs[r.Of()] || d.MustClose || len(d.ShutOut) > 0
	}
	for i := range all { // whoever opens a port for one door may open it for all
		d := &all[i]
		d.MustClose = differs[d.Of()] && d.Closed.meets(h.compared(d.Reach))
		d.Detours = detours(d.Reach, texts.byDigest(ctx, h.rewritesTo(d.Door)), d.MustClose)
	}
	return slices.DeleteFunc(all, func(d Difference) bool { return !d.MustClose && len(d.ShutOut)+len(d.Unsure)+len(d.Detours) == 0 })
}

func (h *Host) compare(r Reach, at addresses) (Difference, judgement) {
	d, j := Difference{Reach: r}, h.judge(r.Door, at)
	if r.Digest != nil && bytes.Equal(r.Digest, digestOf(j.closed, j.doubtful, restricted(j.outcomes, j.doubtful))) {
		return d, j
	}
	compared := h.compared(r)
	d.ShutOut = h.needed(r).Within(j.closed.Union(j.doubtful))
	d.MustClose = len(r.Closed.Within(compared).Minus(j.closed)) > 0
	doubtful := r.Doubtful.Within(compared)
	if r.IsUnused {
		doubtful = doubtful.Minus(j.closed)
	}
	if r.Digest != nil || !maps.EqualFunc(restricted(r.Outcomes, doubtful), restricted(j.outcomes, doubtful), slices.Equal) {
		d.Unsure = doubtful
	}
	return d, j
}

// compared returns the clients that are on neither host.
func (h *Host) compared(r Reach) Clients {
	return h.clientsOf(r.Door).Within(possible).Minus(r.Inner).Minus(h.inner(r.V6))
}

// needed returns the clients that must still reach a door.
func (h *Host) needed(r Reach) Clients {
	if r.IsUnused {
		return nil
	}
	return h.compared(r).Minus(unusual).Minus(r.Closed).Minus(r.Doubtful)
}

// blockersOf returns the causes that keep some clients out. For those that only may be dropped, these are the rules that are not
// understood.
func (j judgement) blockersOf(clients Clients) []cause {
	certain := slices.DeleteFunc(slices.Clone(j.causes), func(c cause) bool { return c.isDoubt || !c.clients.meets(clients.Within(j.closed)) })
	return append(certain, j.doubtsAbout(clients.Within(j.doubtful))...)
}

// detours returns the source's rewrites that the target lacks. It adds those of the target through which clients could evade the
// source's restrictions.
func detours(r Reach, own map[string]string, mustClose bool) (all []string) {
	for digest, text := range r.Rewrites {
		if own[digest] == "" {
			all = append(all, text)
		}
	}
	for digest, text := range own {
		if mustClose || r.Rewrites[digest] == "" && r.Closed.Union(r.Doubtful).meets(possible) {
			all = append(all, text)
		}
	}
	slices.Sort(all)
	return all
}
