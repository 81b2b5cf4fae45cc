package keeper

import (
	"net/netip"
	"os"
	"strings"
	"sync"

	"golang.org/x/net/dns/dnsmessage"
)

// domain has the names of the workloads in cluster networks. The top-level domain is reserved for private use.
const domain = ".drover.internal."

// timeToLive is in seconds. A workload keeps its address when it moves.
const timeToLive = 30

// clusterNames answers for the workloads in a file that has an address and a name on each line. It reads the file again when
// that has been replaced. A nil clusterNames answers nothing.
type clusterNames struct {
	File string

	mu    sync.Mutex
	read  os.FileInfo
	known map[string]netip.Addr
}

func (c *clusterNames) lookUp(name string) (netip.Addr, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now, err := os.Stat(c.File); err == nil && (c.read == nil || !os.SameFile(now, c.read) || !now.ModTime().Equal(c.read.ModTime())) {
		text, _ := os.ReadFile(c.File) // one that has just gone has no names
		c.read, c.known = now, map[string]netip.Addr{}
		for line := range strings.Lines(string(text)) {
			address, name, _ := strings.Cut(strings.TrimSpace(line), " ")
			if addr, err := netip.ParseAddr(address); err == nil {
				c.known[name] = addr
			}
		}
	}
	addr, ok := c.known[name]
	return addr, ok
}

// answer returns the answer to a question for a name in the domain, or for the bare name of a workload. It returns nil
// for any other.
func (c *clusterNames) answer(question []byte) []byte {
	var m dnsmessage.Message
	if c == nil || m.Unpack(question) != nil || len(m.Questions) != 1 || m.Response {
		return nil
	}
	q := m.Questions[0]
	name, inDomain := strings.CutSuffix(strings.ToLower(q.Name.String()), domain)
	addr, known := c.lookUp(strings.TrimSuffix(name, "."))
	if !inDomain && !known {
		return nil
	}
	m.Response, m.Authoritative, m.RecursionAvailable, m.AuthenticData = true, true, true, false
	m.Answers, m.Authorities, m.Additionals = nil, nil, nil
	header := dnsmessage.ResourceHeader{Name: q.Name, Class: dnsmessage.ClassINET, TTL: timeToLive}
	switch {
	case !known:
		m.RCode = dnsmessage.RCodeNameError
	case q.Type == dnsmessage.TypeA && addr.Is4():
		m.Answers = []dnsmessage.Resource{{Header: header, Body: &dnsmessage.AResource{A: addr.As4()}}}
	case q.Type == dnsmessage.TypeAAAA && addr.Is6():
		m.Answers = []dnsmessage.Resource{{Header: header, Body: &dnsmessage.AAAAResource{AAAA: addr.As16()}}}
	}
	answer, _ := m.Pack() // nil leaves the question to the name servers
	return answer
}

// remoteResolver returns those name servers in a resolv.conf(5) that are not on the loopback.
func remoteResolver(resolvConf string) (all []netip.Addr) {
	for _, s := range servers(resolvConf) {
		if !s.Addr().IsLoopback() {
			all = append(all, s.Addr())
		}
	}
	return all
}
