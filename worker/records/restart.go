package records

import (
	"drover/internal/model/migration"
	"drover/internal/model/restart"
	"drover/internal/model/workload"
)

// This file translates between a record, whose format is fixed, and the state on which package restart decides.

// RestartState returns the part of r that decides about restarts. boot is the kernel's present boot id.
func (r Record) RestartState(boot string) restart.State {
	return restart.State{
		Tree: r.State, Exit: restart.Exit{Known: r.ExitKnown, Code: r.ExitCode, Signal: r.Signal}, End: r.End, Last: r.Last,
		Policy: r.Spec.Restart, StaysOnHost: r.Spec.Fallback == workload.Stay,
		HasAddress: r.Spec.Address != "", AddressHeld: r.AddressKept == boot,
		Rebooted: r.Boot != boot, BootHandled: r.Settled == boot, MovingOut: r.Role == migration.Source, InProbation: r.Probation,
		StopReason: r.Stopping, RestartOrdered: r.Again, NextSpec: r.NextSpec, StopPending: r.StopPending,
		Delay: r.Delay, StartDue: r.StartDue, AsksToStart: r.Asks,
		Manager: r.Service.Manager, Managed: r.Service.Name != "", IsUnit: r.Service.IsUnit(), Service: r.Service.flags(),
	}
}

// Apply passes an event to restart.Next, puts the new state into r, and returns what to do. It does not store r.
func (r *Record) Apply(boot string, e restart.Event) restart.Action {
	s, do := restart.Next(r.RestartState(boot), e)
	r.State, r.End, r.Last = s.Tree, s.End, s.Last
	r.ExitKnown, r.ExitCode, r.Signal = s.Exit.Known, s.Exit.Code, s.Exit.Signal
	r.Stopping, r.Again, r.NextSpec, r.StopPending = s.StopReason, s.RestartOrdered, s.NextSpec, s.StopPending
	r.Probation, r.Delay, r.StartDue, r.Asks = s.InProbation, s.Delay, s.StartDue, s.AsksToStart
	r.Service.setFlags(s.Service)
	setBoot(&r.Boot, boot, !s.Rebooted)
	setBoot(&r.Settled, boot, s.BootHandled)
	setBoot(&r.AddressKept, boot, s.AddressHeld)
	return do
}

// setBoot stores a flag in a field that holds a boot id. It sets the field to boot if present is true, and otherwise
// clears the field if it equals boot. In the latter case the id of an earlier boot is kept.
func setBoot(field *string, boot string, present bool) {
	if present {
		*field = boot
	} else if *field == boot {
		*field = ""
	}
}

func (s *Service) flags() restart.Service {
	return restart.Service{Disarmed: s.Disarmed, Pinned: s.Pinned, RearmDue: s.Returns, StaysDown: s.Ends, MovingIn: s.Arrives, WasArmed: s.New}
}

func (s *Service) setFlags(f restart.Service) {
	s.Disarmed, s.Pinned, s.Returns, s.Ends, s.Arrives, s.New = f.Disarmed, f.Pinned, f.RearmDue, f.StaysDown, f.MovingIn, f.WasArmed
}

func (s *Service) change(how func(*restart.Service)) {
	f := s.flags()
	how(&f)
	s.setFlags(f)
}
