package servers

import (
	"net/netip"
	"slices"

	workerapi "drover/worker/api"
)

// PeerMemory has the local servers that a host's workloads have connected to since their adoption.
type PeerMemory interface {
	// All returns them by the name of the client.
	All() map[string][]workerapi.LocalServer
	// Note adds a client's servers that were found in other ways. It replaces those that were only named.
	Note(client string, found []workerapi.LocalServer)
}

// Servers returns what the Finder's PeerMemory has.
func (f *Finder) Servers() map[string][]workerapi.LocalServer {
	if f.Memory == nil {
		return nil
	}
	return f.Memory.All()
}

// Recorded returns the ties among the named workloads that their recorded servers make.
func Recorded(servers map[string][]workerapi.LocalServer, names []string) (ties []Tie) {
	for _, client := range names {
		for _, s := range servers[client] {
			if s.Named || !slices.Contains(names, s.Workload) {
				continue
			}
			t := Tie{User: client, Owner: s.Workload}
			if t.At, _ = netip.ParseAddrPort(s.At); !t.At.IsValid() {
				t.Path = s.At
			}
			ties = append(ties, t)
		}
	}
	return ties
}

// Remember notes the ties that involve the named workload. seen are connections, which may be older than the adoption, and
// named come from settings.
func (f *Finder) Remember(name string, seen, named []Tie) {
	if f.Memory == nil {
		return
	}
	all := slices.Concat(seen, named)
	clients := []string{name}
	for _, t := range all {
		if t.Owner == name && !slices.Contains(clients, t.User) {
			clients = append(clients, t.User)
		}
	}
	for _, client := range clients {
		var found []workerapi.LocalServer
		for i, t := range all {
			s := workerapi.LocalServer{At: t.Path, Workload: t.Owner, Named: i >= len(seen)}
			if t.At.Port() != 0 {
				s.At = addressSpellings(t.At)[0].String()
			}
			if t.User == client && s.At != "" {
				found = append(found, s)
			}
		}
		f.Memory.Note(client, found)
	}
}
