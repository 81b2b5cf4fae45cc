package heldoutput

import (
	"slices"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/nft"
	"drover/worker/network"
)

// releasedMark is on the segments that a Buffer sends.
const releasedMark = 0xc115

var table = &nftables.Table{Family: nftables.TableFamilyINet, Name: "drover-plug"}

// addRules replaces the rules in the calling thread's network.
func addRules() error { return nft.WithQueues(addRulesBy) }

func addRulesBy(enqueue nft.ToQueue) error {
	c, done, err := nft.Open()
	if err != nil {
		return err
	}
	defer done()
	c.AddTable(table)
	c.FlushTable(table)
	chain := func(name string, hook *nftables.ChainHook) *nftables.Chain {
		return c.AddChain(&nftables.Chain{
			Table: table, Name: name, Type: nftables.ChainTypeFilter, Hooknum: hook,
			Priority: nftables.ChainPrioritySecurity,
		})
	}
	rule := func(chain *nftables.Chain, match, then nft.Part) {
		c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: slices.Concat(match, then)})
	}
	// A fence's last chain comes after the output hook: it stops a packet that was queued before the fence stood.
	in, out := chain("in", nftables.ChainHookInput), chain("out", nftables.ChainHookOutput)
	for _, passes := range exemptions() {
		rule(out, passes, nft.Accept)
	}
	rule(out, nft.IsTCP, enqueue(segmentQueue, false))
	rule(out, nil, enqueue(datagramQueue, false))
	rule(in, nft.IsTCP, enqueue(inputQueue, true))
	return c.Flush()
}

// exemptions returns the matches for outgoing packets that pass without being buffered.
func exemptions() []nft.Part {
	return []nft.Part{
		nft.MarkIs(releasedMark),
		nft.ToLoopback,
		nft.ProtocolIs(unix.IPPROTO_ICMP),
		nft.ProtocolIs(unix.IPPROTO_ICMPV6),
	}
}

// Intact reports whether a network namespace has all rules of a Buffer, or is gone.
func Intact(netns string) (intact bool) {
	err := network.Within(netns, func() error {
		rules, err := nft.Count(table)
		intact = rules["in"] == 1 && rules["out"] == len(exemptions())+2
		return err
	})
	return intact || errs.KindOf(err) == errs.NotFound
}

// Restore puts the rules of an open Buffer back.
func Restore(netns string) error {
	return errs.WrapAs(errs.Failed, network.Within(netns, addRules), "hold the output of network namespace %s", netns)
}

// Remove lets the output of a network namespace pass again. It succeeds if there is no such namespace, or no rules.
func Remove(netns string) error {
	err := network.Within(netns, func() error {
		c, done, err := nft.Open()
		if err != nil {
			return err
		}
		defer done()
		c.AddTable(table) // deleting a missing table would fail
		c.DelTable(table)
		return c.Flush()
	})
	if err != nil && errs.KindOf(err) != errs.NotFound {
		return errs.New(errs.Failed, "let the output of network namespace %s pass: %w", netns, err)
	}
	return nil
}
