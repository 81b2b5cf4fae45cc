package firewall

import (
	"crypto/sha256"
	"encoding/hex"

	"golang.org/x/sys/unix"

	"drover/internal/linux/nft"
	"drover/worker/network/netstate"
)

// layout has the offsets in a struct ipt_entry or ip6t_entry.
type layout struct {
	family                    byte
	address                   int // its size
	protocol, flags, inverted int
	target, next, size        int
	goesTo, unsure, fragment  byte // among the flags
}

var (
	layout4 = layout{family: unix.NFPROTO_IPV4, address: 4, protocol: 80, flags: 82, inverted: 83, target: 88, next: 90, size: 112, goesTo: 2, fragment: 1}
	layout6 = layout{family: unix.NFPROTO_IPV6, address: 16, protocol: 128, flags: 131, inverted: 132, target: 140, next: 142, size: 168, goesTo: 4, unsure: 2}
)

var (
	legacyHooks      = []string{"PREROUTING", "INPUT", "FORWARD", "OUTPUT", "POSTROUTING"}
	legacyPriorities = map[string]int32{"raw": -300, "mangle": -150, "nat": -100, "security": 50}
)

// extension is a match or a target of an entry.
type extension struct {
	name     string
	revision uint32
	settings settings
}

// extensionAt reads a struct xt_entry_match or xt_entry_target, and returns its size.
func extensionAt(entry settings, at int) (extension, int) {
	const header = 32
	size := max(int(entry.u16(at)), header)
	return extension{unix.ByteSliceToString(entry.bytes(at+2, 29)), uint32(entry.u8(at + 31)), entry.bytes(at+header, size-header)}, size
}

// readLegacy returns the chains of iptables-legacy.
func readLegacy() (all []*chain, err error) {
	tables, err := netstate.LegacyTables()
	for _, t := range tables {
		all = append(all, legacyChains(t)...)
	}
	return all, err
}

// legacyChains splits a table into chains. A built-in one ends with its policy. A user's begins with an entry that has its name,
// and ends with one that returns.
func legacyChains(t netstate.LegacyTable) (all []*chain) {
	const validHooks, hookStarts = 32, 36 // in struct ipt_getinfo
	l, info := layout4, settings(t.Info)
	if t.Family == unix.AF_INET6 {
		l = layout6
	}
	table := unix.ByteSliceToString(info.bytes(0, validHooks))
	startsAt, entriesOf := map[int]*chain{}, map[*chain][]int{}
	for hook, name := range legacyHooks {
		if info.u32(validHooks)&(1<<hook) != 0 {
			startsAt[int(info.u32(hookStarts+4*hook))] = &chain{name: name, hook: hook, priority: legacyPriorities[table], isNAT: table == "nat"}
		}
	}
	entries := settings(t.Entries)
	for at := 0; at < len(entries); {
		next := at + max(int(entries.u16(at+l.next)), l.size)
		if c := startsAt[at]; c != nil {
			c.family, c.table, c.isLegacy = l.family, table, true
			all = append(all, c)
		}
		if target, _ := extensionAt(entries, at+int(entries.u16(at+l.target))); target.name == "ERROR" {
			startsAt[next] = &chain{name: unix.ByteSliceToString(target.settings), hook: noHook}
		} else if len(all) > 0 {
			c := all[len(all)-1]
			entriesOf[c] = append(entriesOf[c], at)
		}
		at = next
	}
	for c, offsets := range entriesOf {
		last := offsets[len(offsets)-1]
		policy, _ := extensionAt(entries, last+int(entries.u16(last+l.target)))
		c.drops = int32(policy.settings.u32(0)) == -verdictDrop-1
		for i, at := range offsets[:len(offsets)-1] {
			r := &rule{chain: c, number: uint64(i + 1)}
			l.compile(r, entries[at:offsets[i+1]], offsets[i+1], startsAt)
			c.rules = append(c.rules, r)
		}
	}
	return all
}

// compile gives a rule the operations of an entry. next is the offset of the entry after it.
func (l layout) compile(r *rule, entry settings, next int, startsAt map[int]*chain) {
	sum := sha256.New()
	sum.Write(entry.bytes(0, l.inverted+1))
	r.operations = []operation{tests(func(r *run) match { return l.matchHeader(r, entry) })}
	targetAt := int(entry.u16(l.target))
	for at := l.size; at < targetAt; {
		m, size := extensionAt(entry, at)
		if operate := xtMatch(m.name, m.revision, m.settings); operate != nil {
			r.operations = append(r.operations, operate)
			sum.Write(matchEssence(m.name, m.settings))
		}
		at += size
	}
	target, _ := extensionAt(entry, targetAt)
	sum.Write([]byte(target.name))
	r.digest = hex.EncodeToString(sum.Sum(nil))

	const returns = -5 // XT_RETURN
	var operate operation
	switch code := int(int32(target.settings.u32(0))); {
	case target.name != "":
		operate = xtTarget(r, target.name, target.revision, target.settings)
	case code == next: // it has no target
	case code == -verdictAccept-1:
		operate = decides(verdict{kind: accept})
	case code == -verdictDrop-1:
		operate = decides(verdict{kind: drop})
	case code == returns:
		operate = decides(verdict{kind: goBack})
	case startsAt[code] == nil:
		operate = decides(verdict{kind: undecided})
	case entry.u8(l.flags)&l.goesTo != 0:
		operate = decides(verdict{goTo, startsAt[code]})
	default:
		r.jumpsTo = startsAt[code]
		operate = decides(verdict{jump, startsAt[code]})
	}
	if operate != nil {
		r.operations = append(r.operations, operate)
	}
}

// matchHeader tests the addresses, links and protocol of an entry.
func (l layout) matchHeader(r *run, entry settings) match {
	const notIn, notOut, notSource, notDestination, notFragment, notProtocol = 1, 2, 8, 0x10, 0x20, 0x40
	not := func(flag byte) bool { return entry.u8(l.inverted)&flag != 0 }
	address := func(s nft.Side) match {
		return r.matchNetwork(r.address(s), entry.bytes(int(s)*l.address, l.address), entry.bytes((2+int(s))*l.address, l.address))
	}
	link := func(i int, on *link) match {
		at := 4*l.address + i*unix.IFNAMSIZ
		mask := entry.bytes(at+2*unix.IFNAMSIZ, unix.IFNAMSIZ)
		wanted, _ := known(entry.bytes(at, unix.IFNAMSIZ)...).masked(mask, nil).bytes()
		return on.property(unix.NFT_META_IIFNAME).masked(mask, nil).equals(wanted, false)
	}
	all := []match{
		address(nft.Source).unless(not(notSource)), address(nft.Destination).unless(not(notDestination)),
		link(0, r.in).unless(not(notIn)), link(1, r.out).unless(not(notOut)),
	}
	if protocol := entry.u16(l.protocol); protocol != 0 {
		all = append(all, matchIf(protocol == uint16(r.protocol())).unless(not(notProtocol)))
	}
	if entry.u8(l.flags)&l.fragment != 0 {
		all = append(all, matchIf(not(notFragment)))
	}
	if entry.u8(l.flags)&l.unsure != 0 {
		all = append(all, perhaps)
	}
	m := always
	for _, one := range all {
		m = m.and(one)
	}
	return m
}
