package routed

import (
	"bytes"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/userdata"

	"drover/internal/linux/nft"
)

// docker sets the policy of iptables' chain FORWARD to DROP, which no other table can override. On a host with docker's
// chains, two rules at the end of FORWARD therefore accept the packets of the networks. Rules before them still decide
// first.

var dockerComment = userdata.AppendString(nil, userdata.TypeComment, "drover networks")

// passDockerLocked adds the two accept rules to FORWARD in each address family that has networks, and removes them from
// the other.
func (r *Router) passDockerLocked() {
	for _, like := range both {
		if err := passDocker(like, slices.Contains(familiesOf(r.view.Networks), like)); err != nil {
			r.cfg.Log.Debug("docker's firewall may drop the packets of the networks", "error", err)
		}
	}
}

func passDocker(like netip.Addr, wanted bool) error {
	return withTables(func(c *nftables.Conn) error {
		table := tableFor(like, "filter")
		forward, err := c.ListChain(table, "FORWARD")
		if _, none := c.ListChain(table, "DOCKER-USER"); err != nil || none != nil && wanted {
			return nil //nolint:nilerr // there is no docker
		}
		forward.Table = table
		all, err := c.GetRules(table, forward)
		if err != nil {
			return err
		}
		have := slices.DeleteFunc(all, func(rule *nftables.Rule) bool { return !bytes.Equal(rule.UserData, dockerComment) })
		if !wanted {
			for _, rule := range have {
				if err := c.DelRule(rule); err != nil {
					return err
				}
			}
		} else if len(have) == 0 {
			for _, link := range []nft.Part{fromOurs, toOurs} {
				c.AddRule(&nftables.Rule{Table: table, Chain: forward, Exprs: slices.Concat(link, nft.Counter, nft.Accept), UserData: dockerComment})
			}
		}
		return c.Flush()
	})
}
