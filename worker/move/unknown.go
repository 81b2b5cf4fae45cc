package move

import (
	"sync"
	"time"

	"drover/internal/model/migration"
	"drover/internal/wait"
	workerapi "drover/worker/api"
	"drover/worker/move/rules"
	"drover/worker/service"
)

// findEvery is the polling interval of findUnknown.
const findEvery = 2 * time.Second

// findUnknown creates a session for each source tree or reservation that has none. That happens if a damaged journal
// was moved away, or a failed Open could not be undone. The new session asks for the verdict, and a frozen tree stays
// frozen until it arrives.
func (r *Registry) findUnknown() {
	retry(r.ctx, 0, func() (over bool) {
		for _, part := range r.cfg.Services.Parts(r.ctx) {
			if _, err := r.find(part.Migration); err == nil {
				continue
			}
			r.takeUpUnknown(part)
		}
		return !wait.Sleep(r.ctx, findEvery)
	})
}

func (r *Registry) takeUpUnknown(part service.Part) {
	here := workerapi.Peer{Host: r.cfg.Host}
	u := rules.Unknown{Req: workerapi.OpenRequest{Migration: part.Migration, Role: part.Role, Epoch: part.Epoch, Spec: part.Spec}}
	if part.Cold {
		u.Req.Options.Mode = migration.Cold
	}
	switch part.Role {
	case migration.Source:
		u.Req.Source = here
		if part.Frozen {
			u.Frozen = &rules.Frozen{At: time.Now()}
		}
	default:
		u.Req.Target = here
		if part.Pid != 0 {
			u.Held = &rules.Held{Pid: part.Pid}
		}
	}
	log := r.cfg.Log.With("migration", part.Migration, "workload", part.Spec.Name, "role", part.Role, "frozen", part.Frozen)
	record, err := u.Record()
	if err == nil {
		err = r.cfg.Journal.Append(record)
	}
	if err != nil {
		log.Error("cannot yet recover a migration that is not in the journal", "error", err)
		return
	}
	log.Warn("this migration is not in the journal; asking for its verdict")
	r.takeUpPast(&rules.Past{Req: u.Req, Frozen: u.Frozen, Held: u.Held}, new(sync.WaitGroup))
}
