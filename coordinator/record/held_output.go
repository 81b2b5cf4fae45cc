package record

import (
	"maps"
	"slices"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
)

// HeldOutput names the hosts that must store a restore point before the owner releases the packets that it covers. It
// is recorded before the owner gets the order, and removed before the owner stops holding output. So the newest point
// on such a host covers everything that clients have seen.
type HeldOutput struct {
	Epoch migration.Epoch `json:"epoch"`
	// Order numbers the newest order to the owner. Each point has the number of the order that it was taken under.
	Order uint64 `json:"order"`
	// Since maps each host to the first order of the unbroken series of orders that name it.
	Since map[string]uint64 `json:"since"`
}

// Names reports whether the newest order names exactly these hosts. h may be nil.
func (h *HeldOutput) Names(hosts []string) bool {
	return h != nil && slices.Equal(slices.Sorted(maps.Keys(h.Since)), slices.Sorted(slices.Values(hosts)))
}

// Covers reports whether restore point p includes every state that the workload's clients have observed. h may be nil.
func (h *HeldOutput) Covers(p api.Point) bool {
	if h == nil {
		return false
	}
	since, named := h.Since[p.Host]
	return named && p.Resume != "" && p.Epoch == h.Epoch && since <= p.Hold && p.Hold <= h.Order
}

// holdsOutputAt reports whether the owner still obeys an order from that epoch to hold the workload's output.
func (w Workload) holdsOutputAt(epoch migration.Epoch) bool {
	return w.Protection != nil && w.Protection.HoldOutput && w.Epoch == epoch && w.Migration == "" && w.Life != Exited
}

// OutputHold names the hosts whose restore points a workload's output waits for from now on.
type OutputHold struct {
	Name  string          `json:"name"`
	Epoch migration.Epoch `json:"epoch"`
	Hosts []string        `json:"hosts"`
}

func (OutputHold) kind() Type        { return TypeOutputHold }
func (o OutputHold) subject() string { return o.Name }

func (o OutputHold) apply(s *State, c meta) error {
	w, ok := s.Workloads[o.Name]
	switch {
	case !ok:
		return unknown("service", o.Name)
	case len(o.Hosts) == 0:
		return errs.New(errs.Invalid, "no host is to keep the restore points of %s", o.Name)
	case !w.holdsOutputAt(o.Epoch):
		return conflict("the output of %s is not to be held at %s", o.Name, o.Epoch)
	}
	held := &HeldOutput{Epoch: o.Epoch, Order: c.index, Since: map[string]uint64{}}
	for _, host := range o.Hosts {
		if held.Since[host] = c.index; w.Output != nil && w.Output.Since[host] != 0 {
			held.Since[host] = w.Output.Since[host]
		}
	}
	w.Output = held
	s.put(w)
	return nil
}
