package network

import (
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/userdata"

	"drover/internal/errs"
)

// icmpLimit is the kernel's minimum interval in ms between ICMP errors to one peer, after a burst of six. It would
// leave most of a client's connection pool unanswered, so it is lifted in a workload's own namespace while fenced. The
// old value is stored in the comment of the fence's answer rules, so that it survives a crash.
type icmpLimit struct {
	file string // "" in the host's network: the limit is not ours to lift
	was  string // "" if it cannot be read
}

// limitBefore returns the limit stored in the existing fence, or else the current one.
func limitBefore(c *nftables.Conn, nsPath string, addr netip.Addr) (icmpLimit, error) {
	if nsPath == "" {
		return icmpLimit{}, nil
	}
	l := icmpLimit{file: "/proc/sys/net/ipv4/icmp_ratelimit"}
	if addr.Is6() {
		l.file = "/proc/sys/net/ipv6/icmp/ratelimit"
	}
	table := fenceTables(addr)[0]
	there, err := c.ListTables()
	if err != nil {
		return l, errs.New(errs.Failed, "list nftables in %s: %w", where(nsPath), err)
	}
	if slices.ContainsFunc(there, func(t *nftables.Table) bool { return t.Family == table.Family && t.Name == table.Name }) {
		rules, err := c.GetRules(table, &nftables.Chain{Name: "in"})
		if err != nil {
			return l, errs.New(errs.Failed, "read the fence around %s in %s: %w", addr, where(nsPath), err)
		}
		for _, r := range rules {
			if l.recall(r.UserData) {
				return l, nil
			}
		}
	}
	b, err := os.ReadFile(l.file)
	if err == nil {
		l.was = strings.TrimSpace(string(b))
	}
	return l, nil // the fence works without it
}

const limitComment = "icmp ratelimit was "

// remembered returns the limit as a rule comment, or nil if there is none to restore.
func (l icmpLimit) remembered() []byte {
	if l.was == "" {
		return nil
	}
	return userdata.AppendString(nil, userdata.TypeComment, limitComment+l.was)
}

func (l *icmpLimit) recall(data []byte) (found bool) {
	comment, ok := userdata.GetString(data, userdata.TypeComment)
	if !ok {
		return false
	}
	l.was, found = strings.CutPrefix(comment, limitComment)
	return found
}

// lift and restore ignore errors, which must not keep a fence from being created or removed.
func (l icmpLimit) lift() {
	if l.was != "" {
		_ = os.WriteFile(l.file, []byte("0"), 0)
	}
}

func (l icmpLimit) restore() {
	if l.was != "" {
		_ = os.WriteFile(l.file, []byte(l.was), 0)
	}
}

// ICMPLimit returns the one sysctl that a fence around addr changes in a workload's namespace, as a file, with the value
// that it has without the fence.
func ICMPLimit(nsPath string, addr netip.Addr) (file, value string, err error) {
	err = withTables(nsPath, func(c *nftables.Conn) error {
		l, err := limitBefore(c, nsPath, addr)
		if err == nil && l.was == "0" { // a fence may have gone up after the check for it
			l, err = limitBefore(c, nsPath, addr)
		}
		file, value = l.file, l.was
		return err
	})
	return file, value, err
}

// SetICMPLimit sets the value that the sysctl of ICMPLimit gets when the fence around addr is removed.
func SetICMPLimit(nsPath string, addr netip.Addr, value string) error {
	return withTables(nsPath, func(c *nftables.Conn) error {
		l, err := limitBefore(c, nsPath, addr)
		if err != nil {
			return err
		}
		l.was = value
		rules, _ := c.GetRules(fenceTables(addr)[0], &nftables.Chain{Name: "in"}) // there may be no fence
		for _, r := range rules {
			if new(icmpLimit).recall(r.UserData) {
				c.ReplaceRule(&nftables.Rule{Table: r.Table, Chain: r.Chain, Handle: r.Handle, Exprs: answer("in", addr), UserData: l.remembered()})
				return c.Flush()
			}
		}
		return os.WriteFile(l.file, []byte(value), 0)
	})
}
