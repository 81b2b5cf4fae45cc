package record

// HostShutdown cordons a host that shuts down, or lifts that cordon. Any other cordon stays as it is.
type HostShutdown struct {
	Name string `json:"name"`
	Over bool   `json:"over,omitempty"`
}

func (HostShutdown) kind() Type        { return TypeHostShutdown }
func (h HostShutdown) subject() string { return h.Name }

func (h HostShutdown) apply(s *State, c meta) error {
	switch host, ok := s.Hosts[h.Name]; {
	case !ok:
		return unknown("host", h.Name)
	case !h.Over && !host.Cordoned:
		s.cordonFor(h.Name, ForShutdown, c.time)
	case h.Over && host.CordonFor == ForShutdown:
		s.cordonFor(h.Name, ForNothing, c.time)
	}
	return nil
}
