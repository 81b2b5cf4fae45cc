package workload

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"drover/internal/errs"
)

// MaxPublished is how many ports one workload can publish.
const MaxPublished = 256

// Port is a port of every host that leads to a port of a workload. Its text is [HOSTPORT:]PORT[/udp].
type Port struct {
	Host, Inside uint16
	UDP          bool
}

// ParsePort reads the text of a Port.
func ParsePort(text string) (Port, error) {
	numbers, protocol, named := strings.Cut(strings.ToLower(strings.TrimSpace(text)), "/")
	first, second, two := strings.Cut(numbers, ":")
	if !two {
		second = first
	}
	host, err := strconv.ParseUint(first, 10, 16)
	inside, wrong := strconv.ParseUint(second, 10, 16)
	if err != nil || wrong != nil || host == 0 || inside == 0 || named && protocol != "tcp" && protocol != "udp" {
		return Port{}, errs.New(errs.Invalid, "%q is not a port to publish: write PORT or HOSTPORT:PORT, from 1 to 65535, and add /udp for UDP", text)
	}
	return Port{uint16(host), uint16(inside), protocol == "udp"}, nil
}

func (p Port) String() string {
	text := strconv.Itoa(int(p.Inside))
	if p.Host != p.Inside {
		text = fmt.Sprintf("%d:%s", p.Host, text)
	}
	if p.UDP {
		text += "/udp"
	}
	return text
}

// MarshalText implements encoding.TextMarshaler.
func (p Port) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *Port) UnmarshalText(text []byte) (err error) {
	*p, err = ParsePort(string(text))
	return err
}

// Clashes reports whether two published ports use the same host port and protocol.
func (p Port) Clashes(o Port) bool { return p.Host == o.Host && p.UDP == o.UDP }

// Published returns the text of each published port.
func (s Spec) Published() (texts []string) {
	for _, p := range s.Publish {
		texts = append(texts, p.String())
	}
	return texts
}

// Publishes reports whether a TCP port at a host's own address leads to the workload, wherever that runs.
func (s Spec) Publishes(at netip.AddrPort) bool {
	own, known := s.Routed()
	return (!known || own.Is4() == at.Addr().Is4()) && slices.ContainsFunc(s.Publish, Port{Host: at.Port()}.Clashes)
}

// Routed returns the workload's address in a cluster network. The isolated copy that a recovery drill restores has
// none.
func (s Spec) Routed() (addr netip.Addr, ok bool) {
	prefix, err := netip.ParsePrefix(s.Address)
	return prefix.Addr(), err == nil && s.Network != "" && s.Link != Nowhere
}

// At returns the spec with an address of its network.
func (s Spec) At(addr netip.Addr) Spec {
	s.Address = netip.PrefixFrom(addr, addr.BitLen()).String()
	return s
}

// Addressed returns the spec with its address in a cluster network in the stored form, a single-address prefix. have is
// the workload's previous spec. If s names the same network but no address, it keeps the address of have.
func (s Spec) Addressed(have Spec) Spec {
	switch addr, err := netip.ParseAddr(s.Address); {
	case s.Network == "":
	case err == nil:
		return s.At(addr)
	case s.Address == "" && s.Network == have.Network:
		s.Address = have.Address
	}
	return s
}

func (s Spec) checkNetwork() error {
	invalid := func(format string, args ...any) *errs.Error {
		return errs.New(errs.Invalid, "service %s: %s", s.Name, fmt.Sprintf(format, args...))
	}
	prefix, err := netip.ParsePrefix(s.Address)
	switch {
	case s.Network == "" && len(s.Publish) > 0:
		return invalid("--publish needs --network").WithNext("drover list networks lists them")
	case s.Network == "":
		return nil
	case s.Gateway != "" || s.Link != "" && s.Link != Nowhere:
		return invalid("--gateway and --link do not go with --network: its host is the gateway")
	case s.Address != "" && (err != nil || !prefix.IsSingleIP()):
		return invalid("in a network, an address is written without a subnet, such as 172.16.128.5, and not %q", s.Address)
	case len(s.Publish) > 0 && s.IsContainer():
		return invalid("a container's manager translates its ports, so drover cannot publish them").
			WithNext("let its clients use its address, in a network that is announced")
	case len(s.Publish) > MaxPublished:
		return invalid("%d ports are published, and %d are possible", len(s.Publish), MaxPublished)
	}
	for i, p := range s.Publish {
		if p.Host == 0 || p.Inside == 0 {
			return invalid("port 0 cannot be published")
		}
		if s.Kind != Run && (p.UDP || p.Host != p.Inside) {
			return invalid("an adopted service can publish only TCP ports, under their own numbers, and not %s", p).
				WithNext("give --publish the TCP port on which it listens")
		}
		if slices.ContainsFunc(s.Publish[:i], p.Clashes) {
			return invalid("port %d of the hosts is published twice", p.Host)
		}
	}
	return ValidName("network", s.Network)
}
