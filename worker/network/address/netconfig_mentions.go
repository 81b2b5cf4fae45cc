package address

import (
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

// role is what a line does with an address.
type role int

const (
	unknownRole role = iota
	assignment       // it gives the address to a link
	source           // it makes it the source of a route
	server           // it names a name server or time server, which moves with the address
)

// mention is a place where a text has an address.
type mention struct {
	line       int // from 1
	start, end int // in the text
	role       role
}

func (m mention) changes() bool { return m.role == assignment || m.role == source }

func assigns(all []mention) bool {
	return slices.ContainsFunc(all, func(m mention) bool { return m.role == assignment })
}

var (
	likeIPv4  = regexp.MustCompile(`[0-9]+(\.[0-9]+){3,}`)
	likeIPv6  = regexp.MustCompile(`[0-9A-Fa-f]*:[0-9A-Fa-f:]*:[0-9A-Fa-f]*`)
	firstWord = regexp.MustCompile(`^\s*([^\s=]*)`)
	afterSrc  = regexp.MustCompile(`\bsrc(\s+|=)$`) // as in ip route, and in a route's options in a keyfile
)

// mentionsIn finds an address outside comments, however it is spelled.
func mentionsIn(text string, address netip.Addr, roleOf func(key string) role) (all []mention) {
	like := likeIPv6
	if address.Is4() {
		like = likeIPv4
	}
	offset, number := 0, 0
	for line := range strings.Lines(text) {
		number++
		key := firstWord.FindStringSubmatch(line)[1]
		isComment := strings.HasPrefix(key, "#") || strings.HasPrefix(key, ";")
		for _, at := range like.FindAllStringIndex(line, -1) {
			if found, _ := netip.ParseAddr(line[at[0]:at[1]]); found != address || isComment {
				continue
			}
			m := mention{number, offset + at[0], offset + at[1], roleOf(key)}
			if afterSrc.MatchString(line[:at[0]]) {
				m.role = source
			}
			all = append(all, m)
		}
		offset += len(line)
	}
	return all
}

// replaced returns a text with another address at those of its mentions that change.
func replaced(text string, all []mention, to netip.Addr) string {
	for _, m := range slices.Backward(all) {
		if m.changes() {
			text = text[:m.start] + to.String() + text[m.end:]
		}
	}
	return text
}
