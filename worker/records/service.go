package records

import (
	"drover/internal/model/restart"
	"drover/worker/driver/supervisor"
)

// Service tracks an adopted workload's relation to this host's service manager. The manager supervises its own tree as
// usual. Before drover pauses or ends that tree, it disarms the manager. The manager stays disarmed while the workload
// is elsewhere, even after it was removed, and until it has taken over a tree that was restored here.
type Service struct {
	supervisor.Service

	Disarmed bool `json:"disarmed,omitempty"` // set just before disarming
	Returns  bool `json:"returns,omitempty"`  // to be given back to its manager as soon as possible
	Ends     bool `json:"ends,omitempty"`     // the tree's exit is intended and does not rearm the service
	// Arrives is set while the tree is migrating here. At the end, the manager takes the tree over or the earlier state
	// is restored.
	Arrives bool `json:"arrives,omitempty"`
	New     bool `json:"new,omitempty"` // it was not disarmed before the tree came
	// Pinned says that no boot starts the service, because the workload has restore points.
	Pinned bool `json:"pinned,omitempty"`
	// Boots says that the service was enabled at boot on the host where it last ran under its manager. It is enabled
	// here too, once this host's manager has taken the tree over.
	Boots bool `json:"boots,omitempty"`
	// Cold says that the service is disarmed for a cold move. Enables says that Boots applies even though this host's
	// manager has started the service itself, rather than taken a tree over.
	Cold    bool `json:"cold,omitempty"`
	Enables bool `json:"enables,omitempty"`
	// Data are the directories that the workload had when it left.
	Data []string `json:"data,omitempty"`
}

// LacksUnit reports whether the workload was adopted by its unit, and has no Service on this host.
func (r Record) LacksUnit() bool {
	t := r.Spec.Traits()
	return t.MayBeService && t.Supervised && r.Service.Name == ""
}

// MarkReturn notes that the service is to be given back to its manager, if it is disarmed or pinned.
func (s *Service) MarkReturn() { s.change((*restart.Service).RequestRearm) }

// Departs reverts the service to its earlier state when an incoming tree does not stay.
func (s *Service) Departs() { s.change((*restart.Service).CancelMoveIn) }
