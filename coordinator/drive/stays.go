package drive

import (
	"drover/coordinator/record"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

// stakes say when a tree that has ended in probation stays on the target, where its manager deals with the end.
type stakes struct {
	// Durable is the trait DurableAtVerdict: a RECLAIM would lose what the tree has acknowledged.
	Durable bool
	// Relayed says that clients reach the tree as soon as it runs. Others wait until the record says RELEASED.
	Relayed bool
	// Transient is the trait of that name. Its manager knows how the tree has ended, even if the worker does not.
	Transient bool
}

func stakesOf(w record.Workload) stakes {
	t := w.Spec.Traits()
	return stakes{Durable: t.DurableAtVerdict, Relayed: w.Spec.Relays(), Transient: t.Transient}
}

// keepsWrites reports whether the workload stays on the target even if its tree is dead there.
func (v *View) keepsWrites() bool {
	return v.stakes.Durable && (v.Migration.Phase == migration.Released || v.Target.step() == workerapi.StepReleased)
}
