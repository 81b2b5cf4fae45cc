package firewall

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/model/workload"
)

var familyNames = map[byte]string{
	unix.NFPROTO_INET: "inet", unix.NFPROTO_IPV4: "ip", unix.NFPROTO_IPV6: "ip6", unix.NFPROTO_NETDEV: "netdev", unix.NFPROTO_BRIDGE: "bridge",
}

// iptables returns the command that manages a chain's table, or nil if that is nft.
func (c *chain) iptables() []string {
	name := map[byte]string{unix.NFPROTO_IPV4: "iptables", unix.NFPROTO_IPV6: "ip6tables"}[c.family]
	switch {
	case c.isLegacy:
		name += "-legacy"
	case name == "" || !slices.Contains([]string{"filter", "raw", "mangle", "nat", "security"}, c.table):
		return nil
	case c.hook != noHook && !slices.Contains(legacyHooks, c.name):
		return nil
	}
	return []string{name, "-t", c.table}
}

func (c *chain) String() string {
	if c.isLegacy {
		return strings.Join(c.iptables(), " ") + " " + c.name
	}
	return familyNames[c.family] + " " + c.table + " " + c.name
}

// texts prints rules as the host's own programs do. It has the lines of each chain that it has listed.
type texts map[*chain]map[uint64]string

// listTimeout is how long such a program may take.
const listTimeout = 5 * time.Second

func output(ctx context.Context, args ...string) []string {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	text, _ := exec.CommandContext(ctx, args[0], args[1:]...).Output() // without it, rules are named by their numbers
	return strings.Split(string(text), "\n")
}

// list returns the text of each rule of a chain, by its number.
func list(ctx context.Context, c *chain) map[uint64]string {
	lines := map[uint64]string{}
	if command := c.iptables(); command != nil {
		all := slices.DeleteFunc(output(ctx, append(command, "-S", c.name)...), func(line string) bool { return !strings.HasPrefix(line, "-A ") })
		if len(all) == len(c.rules) {
			for i, r := range c.rules {
				lines[r.number] = strings.TrimPrefix(all[i], "-A "+c.name+" ")
			}
			return lines
		}
	}
	if c.isLegacy {
		return lines
	}
	for _, line := range output(ctx, "nft", "--handle", "--stateless", "list", "chain", familyNames[c.family], c.table, c.name) {
		if text, handle, ok := strings.Cut(line, " # handle "); ok {
			number, _ := strconv.ParseUint(handle, 10, 64)
			lines[number] = strings.TrimSpace(text)
		}
	}
	return lines
}

func (t texts) of(ctx context.Context, r *rule) string {
	const longest = 200
	if t[r.chain] == nil {
		t[r.chain] = list(ctx, r.chain)
	}
	text := t[r.chain][r.number]
	if text == "" {
		return fmt.Sprintf("rule %d in %s", r.number, r.chain)
	}
	if len(text) > longest {
		text = strings.ToValidUTF8(text[:longest], "") + "…"
	}
	return fmt.Sprintf("[%s] in %s", text, r.chain)
}

// ofCauses returns the first few of some causes.
func (t texts) ofCauses(ctx context.Context, causes []cause) (all []string) {
	for _, c := range causes {
		text := "[policy drop] in " + c.base.String()
		if c.rule != nil {
			text = t.of(ctx, c.rule)
		}
		if !slices.Contains(all, text) {
			all = append(all, text)
		}
		if len(all) == maxNamed {
			break
		}
	}
	return all
}

func (t texts) byDigest(ctx context.Context, rules []*rule) map[string]string {
	all := map[string]string{}
	for _, r := range rules {
		all[r.digest] = t.of(ctx, r)
	}
	return all
}

// opening returns the commands that open a door for those who are shut out. It opens the door to everybody if they are many: the
// source's restrictions come along.
func opening(d Difference, causes []cause) string {
	var sources []string
	for _, some := range []Clients{everybody(d.V6).Minus(d.Closed), d.ShutOut} {
		if len(some) > maxNamed {
			continue
		}
		if all := some.prefixes(); len(all) <= maxNamed && all[0].Bits() > 0 {
			sources = nil
			for _, p := range all {
				sources = append(sources, Range{p.Addr(), lastOf(p)}.String())
			}
		}
	}
	if sources == nil {
		sources = []string{everybody(d.V6)[0].String()}
	}
	var commands []string
	for _, c := range causes {
		for _, source := range sources {
			if command := openingOf(c, d.Door, source); command != "" && !slices.Contains(commands, command) {
				commands = append(commands, command)
			}
		}
	}
	if slices.ContainsFunc(commands, func(command string) bool { return strings.HasPrefix(command, "firewall-cmd") }) {
		commands = append(commands, "firewall-cmd --reload")
	}
	return strings.Join(commands, "; ")
}

// openingOf returns the command that lets the packets between a source and a door past a cause, or "" if none is known.
func openingOf(c cause, d Door, source string) string {
	base, protocol, port := c.base, d.Of().protocol(), d.Port
	isForward := base.hook == unix.NF_INET_FORWARD
	if isForward {
		port = d.Forward.To.Port()
	}
	client, server, version := "s", "d", map[bool]string{false: "ip", true: "ip6"}[d.V6]
	if c.isAnswer {
		client, server = server, client
	}
	switch iptables := base.iptables(); {
	case c.zone != "":
		family := map[bool]string{false: "ipv4", true: "ipv6"}[d.V6]
		return fmt.Sprintf("firewall-cmd --permanent --zone %s --add-rich-rule 'rule priority=-32768 family=%s source address=%s port port=%d protocol=%s accept'",
			workload.ShellWord(c.zone), family, source, port, protocol)
	case base.table == "firewalld": // only its daemon can change the table, and the zones or policies are the operator's choice
		return ""
	case !c.isAnswer && (c.rule == nil && base.jumpsToUFW() || c.isInUFW("after", "skip", "reject", "user")):
		ufw := map[bool]string{false: "ufw", true: "ufw route"}[isForward]
		allow := fmt.Sprintf("allow proto %s from %s to any port %d", protocol, source, port)
		if c.isInUFW("user") { // ufw prepends no rule for packets that it has one for, but replaces that in its place
			return fmt.Sprintf("%s %s; %[1]s delete %[2]s; %[1]s prepend %[2]s", ufw, allow)
		}
		return ufw + " " + allow
	case iptables != nil:
		name := base.name
		if c.rule != nil && c.rule.chain.name == "DOCKER-USER" {
			name = c.rule.chain.name
		}
		return fmt.Sprintf("%s -I %s -p %s -%s %s --%sport %d -j ACCEPT", strings.Join(iptables, " "), name, protocol, client, source, server, port)
	}
	return fmt.Sprintf("nft insert rule %s %s %s %s %saddr %s %s %sport %d accept",
		familyNames[base.family], workload.ShellWord(base.table), workload.ShellWord(base.name), version, client, source, protocol, server, port)
}

// isInUFW reports whether a cause is a rule in one of ufw's chains of some kinds, such as ufw6-user-input.
func (c cause) isInUFW(kinds ...string) bool {
	if c.rule == nil {
		return false
	}
	words := strings.Split(c.rule.chain.name, "-")
	return len(words) > 1 && strings.HasPrefix(words[0], "ufw") && slices.Contains(kinds, words[1])
}

func (c *chain) jumpsToUFW() bool {
	return slices.ContainsFunc(c.rules, func(r *rule) bool { return r.jumpsTo != nil && strings.HasPrefix(r.jumpsTo.name, "ufw") })
}
