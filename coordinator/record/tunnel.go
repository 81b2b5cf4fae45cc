package record

import (
	"drover/internal/errs"
	"drover/internal/model/routes"
	"drover/internal/protocol"
)

// HostTunnel records a host's tunnel endpoint and public key. A host that already has a tunnel number keeps it. Any
// other host gets the number that it asked for if that is free, or else the lowest free number.
type HostTunnel struct {
	Name string `json:"name"`
	routes.Member
}

func (HostTunnel) kind() Type        { return TypeHostTunnel }
func (t HostTunnel) subject() string { return t.Name }

func (t HostTunnel) apply(s *State, _ meta) error {
	h, ok := s.Hosts[t.Name]
	if !ok {
		return unknown("host", t.Name)
	}
	if !t.Tunnel.IsValid() {
		return errs.New(errs.Invalid, "host %s has no address for the tunnel", t.Name)
	}
	if !t.Key.IsZero() {
		if s.otherHasKey(t.Name, t.Key) {
			return conflict("the tunnel's key of host %s is another host's", t.Name)
		}
		h.Tunnel.Key = t.Key
	}
	h.Tunnel.Tunnel = t.Tunnel
	if h.Tunnel.Number == 0 {
		h.Tunnel.Number = s.freeTunnelNumber(t.Number)
	}
	if h.Tunnel.Number > routes.MaxNumber {
		return conflict("networks reach at most %d hosts", routes.MaxNumber)
	}
	s.Hosts[h.Name] = h
	s.rerouted(reroute{host: h.Name})
	return nil
}

// freeTunnelNumber returns the wanted number if it is valid and free, and otherwise the lowest free one.
func (s *State) freeTunnelNumber(wanted int) int {
	taken := map[int]bool{}
	for _, h := range s.Hosts {
		taken[h.Tunnel.Number] = true
	}
	if wanted >= 1 && wanted <= routes.MaxNumber && !taken[wanted] {
		return wanted
	}
	number := 1
	for taken[number] {
		number++
	}
	return number
}

func (s *State) otherHasKey(host string, key routes.Key) bool {
	for name, h := range s.Hosts {
		if name != host && h.Tunnel.Key == key {
			return true
		}
	}
	return false
}

// TunnelNews returns the change that records what a host says of its end of the tunnel. ok is false if that is known, or
// is of no use.
func (s *State) TunnelNews(host string, said routes.Member) (news HostTunnel, ok bool) {
	if len(s.Routing.Networks) == 0 || !said.Tunnel.IsValid() {
		return news, false
	}
	known := s.Hosts[host].Tunnel
	if said.Key == known.Key || s.Level() <= protocol.Previous || s.otherHasKey(host, said.Key) {
		said.Key = routes.Key{}
	}
	return HostTunnel{Name: host, Member: said}, said.Tunnel != known.Tunnel || !said.Key.IsZero()
}

// TunnelEncrypt switches the encryption of the tunnel on or off.
type TunnelEncrypt struct {
	Encryption routes.Encryption `json:"encryption"`
	// IfPending keeps the leader's own change from undoing an admin's.
	IfPending bool `json:"if_pending,omitempty"`
}

func (TunnelEncrypt) kind() Type        { return TypeTunnelEncrypt }
func (e TunnelEncrypt) subject() string { return string(e.Encryption) }

func (e TunnelEncrypt) apply(s *State, _ meta) error {
	if err := e.Encryption.Check(); err != nil {
		return err
	}
	if e.IfPending && s.Routing.Tunnel.Encryption != routes.Pending {
		return conflict("the tunnel's encryption is %s already", s.Routing.Tunnel.Encryption)
	}
	s.Routing.Tunnel.Encryption = e.Encryption
	s.rerouted(reroute{})
	return nil
}

// TunnelKeysRotate makes every host replace its key of the tunnel.
type TunnelKeysRotate struct{}

func (TunnelKeysRotate) kind() Type      { return TypeTunnelKeysRotate }
func (TunnelKeysRotate) subject() string { return "" }

func (TunnelKeysRotate) apply(s *State, c meta) error { //nolint:unparam // it implements Change
	s.Routing.Tunnel.Rotation = max(s.Routing.Tunnel.Rotation+1, uint64(c.time.UnixMilli()))
	s.rerouted(reroute{})
	return nil
}
