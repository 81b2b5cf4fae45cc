package record

import (
	"time"

	"drover/coordinator/api"
	"drover/internal/model/workload"
)

// Entry is one line of the audit trail. Its fields are those of api.AuditEntry.
type Entry struct {
	Index  uint64        `json:"index"`
	Time   time.Time     `json:"time"`
	By     string        `json:"by,omitempty"`
	What   Type          `json:"what"`
	On     string        `json:"on,omitempty"`
	End    *workload.End `json:"end,omitempty"`
	Effect api.Effect    `json:"effect,omitempty"`
	About  api.Subject   `json:"about,omitzero"`
}

// auditEntry describes a change that is about to be applied.
func (s *State) auditEntry(index uint64, c Command, change Change) Entry {
	e := Entry{Index: index, Time: c.Time, By: c.By, What: c.Type, On: change.subject(), End: s.newEnd(change)}
	if s.auditsEffects() {
		e.Effect = s.effectOf(change)
		e.About = s.wholeOf(change)
	}
	return e
}

// newEnd returns the tree exit that a change reports, for the audit trail. It returns nil if there is none, if the exit
// is already recorded, or if the record's format is too old to store it.
func (s *State) newEnd(change Change) (end *workload.End) {
	switch c := change.(type) {
	case WorkloadExited:
		end = c.End
	case WorkloadRestarted:
		end = &c.Last
	}
	if end == nil || !s.auditsEnds() {
		return nil
	}
	if w := s.Workloads[change.subject()]; end.Same(w.End) || end.Same(w.Last) {
		return nil
	}
	return end
}

// wholeOf returns the maintenance or the set that a change belongs to, or the zero Subject.
func (s *State) wholeOf(change Change) api.Subject {
	switch c := change.(type) {
	case MaintenancePut:
		return api.Subject{Kind: api.KindMaintenance, Name: c.Spec.Name}
	case MaintenanceStep:
		return api.Subject{Kind: api.KindMaintenance, Name: c.Name}
	case WorkloadRaise, WorkloadRecover, WorkloadReturn, WorkloadStarted, WorkloadExited, WorkloadRestarted, WorkloadProtect:
		if set := s.Workloads[change.subject()].SetName(); set != "" {
			return api.Subject{Kind: api.KindSet, Name: set}
		}
	}
	return api.Subject{}
}

func (s *State) effectOf(change Change) api.Effect {
	switch c := change.(type) {
	case HostCordon:
		return onOrOff(c.On)
	case HostShutdown:
		return onOrOff(!c.Over)
	case WorkloadProtect:
		return onOrOff(c.Protection != nil)
	case OperatorSet:
		return onOrOff(c.Operator.Role != "")
	case WorkloadAdd:
		if c.Spec.Kind == workload.Adopt {
			return api.EffectAdopted
		}
		return api.EffectStarted
	case WorkloadRecover:
		if c.FilesOnly {
			return api.EffectStarted
		}
	case PlanState:
		return planEffect(c.From, c.To)
	case MaintenanceStep:
		before, _ := api.FindMaintenance(s.Maintenances, c.Name) // apply refuses an unknown one
		return maintenanceEffect(before, c)
	}
	return ""
}

func onOrOff(on bool) api.Effect {
	if on {
		return api.EffectOn
	}
	return api.EffectOff
}

func planEffect(from, to api.PlanState) api.Effect {
	switch {
	case from == to:
	case to == api.PlanPaused:
		return api.EffectPaused
	case to == api.PlanCancelled:
		return api.EffectCancelled
	case to == api.PlanFailed:
		return api.EffectFailed
	case to == api.PlanDone:
		return api.EffectDone
	case from == api.PlanPaused, from == api.PlanFailed:
		return api.EffectResumed
	}
	return ""
}

// maintenanceEffect is planEffect, but says how a resumed maintenance deals with the hosts that have failed.
func maintenanceEffect(before api.Maintenance, step MaintenanceStep) api.Effect {
	effect := planEffect(before.State, step.State)
	if effect != api.EffectResumed {
		return effect
	}
	for i, was := range before.Hosts {
		now, isChanged := step.Hosts[i]
		switch {
		case !isChanged || was.Step != api.StepFailed:
		case now.Step == api.StepSkipped:
			return api.EffectSkipped
		case was.Order != "" && now.Order == "":
			return api.EffectRepeated
		}
	}
	return effect
}
