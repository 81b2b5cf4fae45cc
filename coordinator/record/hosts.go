package record

import (
	"maps"
	"net"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

// Found creates a cluster with one coordinator. It is accepted only as the first command.
type Found struct {
	Cluster  string        `json:"cluster"`
	Name     string        `json:"name"`
	Address  string        `json:"address"`
	Operator *api.Operator `json:"operator,omitempty"` // the first administrator
	// RefuseUnmanaged is the first value of api.UnmanagedRules.Refuse.
	RefuseUnmanaged bool `json:"refuse_unmanaged,omitempty"`
}

func (Found) kind() Type        { return TypeFound }
func (f Found) subject() string { return f.Cluster }

func (f Found) apply(s *State, c meta) error {
	if s.Cluster != "" {
		return conflict("this record belongs to the cluster %s already", s.Cluster)
	}
	if err := workload.ValidName("cluster", f.Cluster); err != nil {
		return err
	}
	if f.Operator != nil {
		if err := (OperatorSet{*f.Operator}).apply(s, c); err != nil {
			return err
		}
	}
	s.Cluster, s.Unmanaged.Refuse = f.Cluster, f.RefuseUnmanaged
	s.Members[f.Name] = Member{Name: f.Name, Address: f.Address, Joined: c.time}
	return nil
}

// MemberJoin adds a coordinator, by a token.
type MemberJoin struct {
	Name    string `json:"name"`
	Address string `json:"address"`
	Token   string `json:"token"` // its hash
	Key     string `json:"key"`
}

func (MemberJoin) kind() Type        { return TypeMemberJoin }
func (j MemberJoin) subject() string { return j.Name }

func (j MemberJoin) apply(s *State, c meta) error {
	if err := joinable(j.Name, j.Address); err != nil {
		return err
	}
	used, again, err := joinTokens(s.Tokens).use(j.Token, "coordinator", j.Name, j.Key, c.time)
	if err != nil {
		return err
	}
	if m, ok := s.Members[j.Name]; ok && !again {
		return conflict("a coordinator called %s is a member already, at %s", m.Name, m.Address)
	}
	s.Tokens[used.Hash] = used
	m := Member{Name: j.Name, Address: j.Address, Joined: c.time}
	if s.keepsMembersKeys() {
		m.Key = j.Key
	}
	s.Members[j.Name] = m
	return nil
}

// MemberAddress changes a coordinator's address.
type MemberAddress struct {
	Name    string `json:"name"`
	Address string `json:"address"`
}

func (MemberAddress) kind() Type        { return TypeMemberAddress }
func (a MemberAddress) subject() string { return a.Name }

// Due reports whether s has another address for the coordinator.
func (a MemberAddress) Due(s *State) bool {
	m, ok := s.Members[a.Name]
	return ok && m.Address != a.Address
}

func (a MemberAddress) apply(s *State, _ meta) error {
	m, ok := s.Members[a.Name]
	if !ok {
		return unknown("coordinator", a.Name)
	}
	if err := joinable(a.Name, a.Address); err != nil {
		return err
	}
	m.Address = a.Address
	s.Members[m.Name] = m
	return nil
}

// MemberRemove removes a coordinator that is no longer a voter.
type MemberRemove struct {
	Name string `json:"name"`
}

func (MemberRemove) kind() Type        { return TypeMemberRemove }
func (r MemberRemove) subject() string { return r.Name }

func (r MemberRemove) apply(s *State, _ meta) error {
	if _, ok := s.Members[r.Name]; !ok {
		return unknown("coordinator", r.Name)
	}
	if len(s.Members) == 1 {
		return conflict("%s is the only coordinator", r.Name)
	}
	delete(s.Members, r.Name)
	s.dropUsedTokens("coordinator", r.Name)
	return nil
}

// HostJoin adds a host, by a token.
type HostJoin struct {
	Name    string `json:"name"`
	Address string `json:"address"`
	Token   string `json:"token"` // its hash
	Key     string `json:"key"`
}

func (HostJoin) kind() Type        { return TypeHostJoin }
func (j HostJoin) subject() string { return j.Name }

func (j HostJoin) apply(s *State, c meta) error {
	if err := joinable(j.Name, j.Address); err != nil {
		return err
	}
	used, again, err := joinTokens(s.Tokens).use(j.Token, "worker", j.Name, j.Key, c.time)
	if err != nil {
		return err
	}
	h, ok := s.Hosts[j.Name]
	if ok && !again && h.Key != j.Key { // the same key is the same host, whose certificates have expired
		return conflict("a host called %s is a member already, at %s", h.Name, h.Address).WithNext("choose another name, or drover rm host/%s", h.Name)
	}
	s.Tokens[used.Hash] = used
	h.Name, h.Address, h.Joined, h.Key = j.Name, j.Address, c.time, j.Key
	s.Hosts[j.Name] = h
	return nil
}

// HostAddress changes a host's address.
type HostAddress struct {
	Name    string `json:"name"`
	Address string `json:"address"`
}

func (HostAddress) kind() Type        { return TypeHostAddress }
func (a HostAddress) subject() string { return a.Name }

func (a HostAddress) apply(s *State, _ meta) error {
	h, ok := s.Hosts[a.Name]
	if !ok {
		return unknown("host", a.Name)
	}
	if err := joinable(a.Name, a.Address); err != nil {
		return err
	}
	h.Address = a.Address
	s.Hosts[h.Name] = h
	return nil
}

// HostCordon cordons or uncordons a host.
type HostCordon struct {
	Name string `json:"name"`
	On   bool   `json:"on"`
}

func (HostCordon) kind() Type        { return TypeHostCordon }
func (h HostCordon) subject() string { return h.Name }

func (h HostCordon) apply(s *State, c meta) error {
	host, ok := s.Hosts[h.Name]
	if !ok {
		return unknown("host", h.Name)
	}
	if s.timesCordons() && h.On != host.Cordoned {
		host.CordonAt = time.Time{}
		if h.On {
			host.CordonAt = c.time
		}
	}
	host.Cordoned, host.CordonFor = h.On, ForNothing
	s.Hosts[h.Name] = host
	return nil
}

// HostBandwidth limits a host's total outgoing migration bandwidth.
type HostBandwidth struct {
	Name           string `json:"name"`
	BytesPerSecond int64  `json:"bytes_per_second"` // 0 is no limit
}

func (HostBandwidth) kind() Type        { return TypeHostBandwidth }
func (h HostBandwidth) subject() string { return h.Name }

func (h HostBandwidth) apply(s *State, _ meta) error {
	host, ok := s.Hosts[h.Name]
	switch {
	case !ok:
		return unknown("host", h.Name)
	case h.BytesPerSecond < 0:
		return errs.New(errs.Invalid, "a bandwidth of %d bytes a second is not possible", h.BytesPerSecond)
	}
	host.Bandwidth = h.BytesPerSecond
	s.Hosts[host.Name] = host
	return nil
}

// HostRemove removes a host. The host must own no workload, and must not be able to get one from an undecided migration
// or a failed start elsewhere. It may still be part of a decided migration; removing it declares that it will not
// return.
//
// Off declares the machine permanently off. The host may then own workloads, which become lost.
type HostRemove struct {
	Name string `json:"name"`
	Off  bool   `json:"off,omitempty"`
}

func (HostRemove) kind() Type        { return TypeHostRemove }
func (r HostRemove) subject() string { return r.Name }

func (r HostRemove) apply(s *State, c meta) error {
	if _, ok := s.Hosts[r.Name]; !ok {
		return unknown("host", r.Name)
	}
	if r.Off {
		return r.applyOff(s, c)
	}
	if err := s.RefuseHostInUse(r.Name); err != nil {
		return err
	}
	s.dropHost(r.Name)
	s.dropUsedTokens("worker", r.Name)
	return nil
}

// RefuseHostInUse returns an error if a host owns a workload, or may get one.
func (s *State) RefuseHostInUse(host string) error {
	owned, first, allEnded := 0, "", true
	for name, w := range s.Workloads {
		m, moving := s.Migrations[w.Migration]
		mayGet := moving && m.Target == host && !m.Phase.Decided() || w.Before != nil && w.Before.Owner == host
		// While its copy is held in probation the source may still get the workload back.
		mayGet = mayGet || s.sparesHeldSources() && moving && m.Source == host && m.reclaimable()
		if w.Owner != host && !mayGet {
			continue
		}
		owned++
		allEnded = allEnded && !w.Active() && !moving
		if first == "" || name < first {
			first = name
		}
	}
	if owned > 0 {
		err := conflict("host %s still has %d services, %s among them", host, owned, first)
		if allEnded {
			return err.WithNext("a drain moves only what runs: drover start %s, then drover drain %s; if it is not wanted: drover rm %[1]s", first, host)
		}
		return err.WithNext("drover drain %s", host)
	}
	return nil
}

// applyOff removes the host and marks its workloads as lost. It refuses while the host is in a migration whose tree may
// still survive elsewhere; that must be decided first.
func (r HostRemove) applyOff(s *State, c meta) error {
	for _, name := range slices.Sorted(maps.Keys(s.Workloads)) {
		m := s.Migrations[s.Workloads[name].Migration]
		switch takesPart := m.Source == r.Name || m.Target == r.Name; {
		case takesPart && !m.Phase.Decided():
			return conflict("migration %s of %s, in which host %s takes part, has no verdict yet", m.ID, name, r.Name).WithNext("drover abort %s, then try again", m.ID)
		case takesPart && m.reclaimable():
			return conflict("migration %s of %s, in which host %s takes part, keeps a whole copy on %s until it is known whether the one on %s lives", m.ID, name, r.Name, m.Source, m.Target).
				WithNext("drover resolve %s, then try again", m.ID)
		}
	}
	for _, w := range s.Workloads {
		if w.Owner == r.Name && w.Active() {
			s.put(s.lost(w, c.time))
		}
	}
	s.dropHost(r.Name)
	return nil
}

func joinable(name, address string) error {
	if err := workload.ValidName("host", name); err != nil {
		return err
	}
	if _, port, err := net.SplitHostPort(address); err != nil || port == "" {
		return errs.New(errs.Invalid, "%s: address %q is not of the form host:port", name, address)
	}
	return nil
}
