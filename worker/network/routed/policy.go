package routed

import (
	"errors"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/model/routes"
)

// policy is the host's policy routing (ip-rule(8)). Packets for a workload that is moving are looked up in a table of their
// own, which leads to the queue on the move's target. Packets of relayed connections are sent to the loopback link.
type policy struct {
	mark, table int // the firewall mark and the routing table of diverted packets
}

// loopMark is the firewall mark that selects loopTable, which routes everything to the loopback link.
func (p policy) loopMark() int  { return p.mark + 1 }
func (p policy) loopTable() int { return p.table + 1<<16 }

// loopRoute returns the one route of loopTable in a family.
func (p policy) loopRoute(like netip.Addr) *netlink.Route {
	const loopback = 1 // its index in every namespace
	return &netlink.Route{
		Dst: ipNet(netip.PrefixFrom(like, 0)), LinkIndex: loopback, Type: unix.RTN_LOCAL, Scope: netlink.SCOPE_HOST, Table: p.loopTable(), Protocol: ours,
	}
}

// rules returns the rules that send diverted packets to their table, and relayed ones to the loopback.
func (p policy) rules(networks []routes.Network) (rules []*netlink.Rule) {
	for _, like := range familiesOf(networks) {
		arriving, marked, looped := netlink.NewRule(), netlink.NewRule(), netlink.NewRule()
		arriving.IifName, marked.Mark, looped.Mark = queueLink, uint32(p.mark), uint32(p.loopMark())
		arriving.Table, marked.Table, looped.Table = p.table, p.table, p.loopTable()
		for _, rule := range []*netlink.Rule{arriving, marked, looped} {
			rule.Family, rule.Priority, rule.Protocol = familyOf(like), rulePriority, ours
			rules = append(rules, rule)
		}
	}
	return rules
}

func ourRules(h *netlink.Handle) ([]netlink.Rule, error) {
	all, err := h.RuleList(netlink.FAMILY_ALL)
	return slices.DeleteFunc(all, func(rule netlink.Rule) bool { return rule.Protocol != ours }), err
}

// sync adds the rules that the networks need, and removes drover's other rules.
func (p policy) sync(h *netlink.Handle, networks []routes.Network) error {
	want := p.rules(networks)
	have, err := ourRules(h)
	all := []error{err}
	for _, rule := range have {
		i := slices.IndexFunc(want, func(w *netlink.Rule) bool { return sameRule(w, rule) })
		if i < 0 {
			all = append(all, h.RuleDel(&rule))
		} else {
			want = slices.Delete(want, i, i+1)
		}
	}
	for _, rule := range want {
		all = append(all, h.RuleAdd(rule))
	}
	return errs.WrapAs(errs.Failed, errors.Join(all...), "set the rules for routing table %d", p.table)
}

func sameRule(want *netlink.Rule, is netlink.Rule) bool {
	return want.Family == is.Family && want.Table == is.Table && want.Mark == is.Mark && want.IifName == is.IifName
}
