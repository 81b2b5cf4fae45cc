package workload

// Standing is what decides whether a host starts a workload's next tree. The worker and the simulator fill it in.
type Standing struct {
	State    State
	End      *End
	Policy   Restart
	SameBoot bool // the host has not booted since the tree lived
	Stopping bool // drover has ended the tree on purpose, or has given the workload up
	Again    bool // somebody has asked for a restart
	Stays    bool // its fallback is Stay
	Source   bool // a migration has yet to say whether the workload leaves this host

	// Service says that a service manager starts it. The other fields describe that service.
	Service  bool
	Pinned   bool // no boot starts it
	Disarmed bool // nothing starts it
	Returns  bool // it is about to be rearmed
	Ends     bool // it is to stay disarmed after its tree's exit
	Arrives  bool // a migration has yet to say whether the workload stays on this host
}

// Armed reports whether the host may start the ended workload again without a new epoch.
func (s Standing) Armed() bool {
	switch {
	case s.State != Exited && s.State != Lost:
		return false
	case !s.Service:
		return s.State == Exited && s.SameBoot && (s.Again || !s.Stopping && s.End != nil && s.Policy.After(s.End.Cause))
	case s.Pinned && (!s.SameBoot || s.State == Lost):
		return false
	}
	undecided := s.Arrives && s.SameBoot || s.Source && !s.SameBoot // a verdict may rearm it
	return !s.Disarmed || s.Returns || undecided && !s.Ends
}

// StartsAfterBoot reports whether an ended workload is to run again now that its host has booted. enabled says that its
// service manager would start it if drover did not interfere.
func (s Standing) StartsAfterBoot(enabled bool) bool {
	switch {
	case s.Stopping && !s.Again:
		return false
	case s.Stays && s.State == Lost:
		return !s.Ends
	case s.Service:
		return enabled && !s.Ends
	}
	return s.Policy != "" && (s.State == Lost || s.End.Restarts())
}
