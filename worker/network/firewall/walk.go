package firewall

import (
	"crypto/sha256"
	"encoding/hex"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// chain is a chain of nftables or of iptables-legacy.
type chain struct {
	family      byte // an NFPROTO_* constant
	table, name string
	isLegacy    bool
	rules       []*rule

	// The rest is set for a base chain.
	hook     int
	priority int32
	devices  []string // of an ingress hook
	isNAT    bool
	drops    bool // by its policy
}

// rule is a list of operations. Its packets are those that pass all tests among them.
type rule struct {
	chain      *chain
	number     uint64 // its handle, or in iptables-legacy its position from 1
	digest     string // the same on any host that has the same rule
	operations []operation
	jumpsTo    *chain
	translates netip.AddrPort // to where, as far as it says
}

type operation func(*run)

type verdictKind int

const (
	accept verdictKind = iota
	drop
	jump
	goTo
	goBack
	undecided // a program, a translation or an unknown statement takes the packet
)

type verdict struct {
	kind verdictKind
	to   *chain
}

// state is what rules have done to a packet.
type state struct {
	mark, connectionMark mark
	isUntracked          bool
	// doubt names the last rule that is not understood and is assumed to have matched.
	doubt string
}

// flow is some clients whose packets are in one state.
type flow struct {
	state
	clients Clients
}

type flows []flow

func (all flows) with(more ...flow) flows {
	for _, f := range more {
		if i := slices.IndexFunc(all, func(o flow) bool { return o.state == f.state }); i >= 0 {
			all[i].clients = all[i].clients.Union(f.clients)
		} else if len(f.clients) > 0 {
			all = append(all, f)
		}
	}
	return all
}

// cause is a rule or a policy that keeps clients out, or may do so.
type cause struct {
	rule     *rule // nil for the policy of base
	base     *chain
	zone     string // of firewalld
	isAnswer bool   // it concerns the service's answers
	isDoubt  bool   // it is not understood
	clients  Clients
}

// walk follows the packets of one kind of connection through the chains.
type walk struct {
	packet
	// withManagers includes the chains of container managers. admitsContainer takes a jump to one for its acceptance.
	withManagers, admitsContainer bool

	base         *chain
	zones        map[string]Clients // who has passed through which zone of firewalld
	doubts       []byte             // a digest of the rules met so far that are not understood
	dropped      flows
	causes       []cause
	counted      Clients        // have met a rule that counts or remembers their packets
	translatedTo netip.AddrPort // by the first rule that does so
}

// run is one rule at work on one flow.
type run struct {
	*walk
	flow      // the clients that still match
	rule      *rule
	registers [registerBytes]cell
	isUnsure  bool
	rest      flows // those that go on to the next rule
	decided   []decision
}

type decision struct {
	flow
	verdict
}

// test goes on with the clients that may match, and passes those that may not on to the next rule.
func (r *run) test(m match) {
	may, must := r.clients.Within(m.may), r.clients.Within(m.must)
	r.isUnsure = r.isUnsure || !slices.Equal(may, must)
	r.rest = r.rest.with(flow{r.state, r.clients.Minus(must)})
	r.clients = may
}

// limit is the test of a limit on rates or connections, which a well-behaved client is within.
func (r *run) limit(matchesExcess bool) {
	r.counted = r.counted.Union(r.clients)
	r.test(matchIf(!matchesExcess))
}

// act notes that the rule has an effect. If it is not sure to match, it becomes a cause of doubt.
func (r *run) act() {
	if !r.isUnsure || len(r.clients) == 0 {
		return
	}
	sum := sha256.Sum256(append(r.doubts, r.rule.digest...))
	r.doubts, r.doubt, r.isUnsure = sum[:], hex.EncodeToString(sum[:8]), false
	r.causes = append(r.causes, cause{rule: r.rule, base: r.base, isAnswer: r.stage == answer, isDoubt: true, clients: r.clients})
}

func (r *run) decide(v verdict) {
	if v.to != nil && r.skips(v.to) {
		if !r.admitsContainer || r.base.hook != unix.NF_INET_FORWARD || isBan(v.to) {
			return
		}
		v = verdict{kind: accept}
	}
	r.isUnsure = r.isUnsure || v.kind == undecided
	if to := r.rule.translates; to.Addr().IsValid() && !r.translatedTo.IsValid() {
		r.translatedTo = to
	}
	r.act()
	r.decided, r.clients = append(r.decided, decision{r.flow, v}), nil
}

func (w *walk) skips(c *chain) bool { return isBan(c) || isManagers(c) && !w.withManagers }

// isBan reports whether a chain has the bans of a program that lifts them again.
func isBan(c *chain) bool {
	return strings.HasPrefix(c.name, "f2b-") || c.name == "sshguard" || c.name == "CROWDSEC_CHAIN" ||
		slices.Contains([]string{"f2b-table", "sshguard", "crowdsec", "crowdsec6"}, c.table)
}

// isManagers reports whether docker or podman writes a chain.
func isManagers(c *chain) bool {
	has := func(prefix string) bool { return strings.HasPrefix(c.name, prefix) }
	return has("DOCKER") && c.name != "DOCKER-USER" || has("NETAVARK") || has("CNI-") && c.name != "CNI-ADMIN" ||
		c.table == "netavark" || c.table == "docker-bridges"
}

// through returns the flows that pass a base chain.
func (w *walk) through(base *chain, in flows) flows {
	if w.skips(base) {
		return in
	}
	w.base = base
	passed, undecided := w.chain(base, in)
	if !base.drops {
		return passed.with(undecided...)
	}
	for _, f := range undecided {
		w.drop(nil, f)
	}
	return passed
}

// chain returns the flows that a chain accepts, and those that return from it.
func (w *walk) chain(c *chain, in flows) (accepted, returned flows) {
	w.noteZone(c, in)
	for _, rule := range c.rules {
		var next flows
		for _, f := range in {
			r := run{walk: w, flow: f, rule: rule}
			for _, operate := range rule.operations {
				if operate(&r); len(r.clients) == 0 {
					break
				}
			}
			next = next.with(r.rest...).with(r.flow)
			for _, d := range r.decided {
				switch d.kind {
				case accept:
					accepted = accepted.with(d.flow)
				case drop:
					w.drop(rule, d.flow)
				case undecided:
					accepted, w.dropped = accepted.with(d.flow), w.dropped.with(d.flow)
				case goBack:
					returned = returned.with(d.flow)
				case jump:
					passed, back := w.chain(d.to, flows{d.flow})
					accepted, next = accepted.with(passed...), next.with(back...)
				case goTo:
					passed, back := w.chain(d.to, flows{d.flow})
					accepted, returned = accepted.with(passed...), returned.with(back...)
				}
			}
		}
		in = next
	}
	return accepted, returned.with(in...)
}

func (w *walk) drop(by *rule, f flow) {
	w.dropped = w.dropped.with(f)
	c := cause{rule: by, base: w.base, isAnswer: w.stage == answer, isDoubt: w.udp && w.stage == answer, clients: f.clients}
	for zone, clients := range w.zones {
		if part := c; clients.meets(c.clients) {
			part.zone, part.clients = zone, c.clients.Within(clients)
			c.clients = c.clients.Minus(clients)
			w.causes = append(w.causes, part)
		}
	}
	if len(c.clients) > 0 {
		w.causes = append(w.causes, c)
	}
}

// noteZone remembers in which zone of firewalld clients are. The first chain of each ends in "_pre".
func (w *walk) noteZone(c *chain, in flows) {
	name, isInput := strings.CutPrefix(c.name, "filter_IN_")
	zone, isFirst := strings.CutSuffix(name, "_pre")
	if c.table != "firewalld" || !isInput || !isFirst || strings.HasPrefix(zone, "policy_") {
		return
	}
	if w.zones == nil {
		w.zones = map[string]Clients{}
	}
	for _, f := range in {
		for _, earlier := range w.zones {
			f.clients = f.clients.Minus(earlier)
		}
		w.zones[zone] = w.zones[zone].Union(f.clients)
	}
}
