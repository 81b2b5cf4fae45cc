package moves

import (
	"context"
	"log/slog"
	"sync"

	"drover/coordinator/record"
	"drover/coordinator/status"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

// Drivers keeps one driver for each migration that is under way, as long as this coordinator leads.
type Drivers struct {
	// Prelude plans what a migration waits for first. It may be set before Run.
	Prelude func(record.Migration) Prelude

	log   DriverLog
	hosts DriverHosts
	by    string
	slog  *slog.Logger
	turns Turns

	mu          sync.Mutex
	live        map[migration.ID]status.LiveMove
	ended       []migration.ID                        // those in live that have ended, oldest first
	inventories map[migration.ID]*workerapi.Inventory // of migrations just admitted
	changed     wait.Signal                           // fires when live changes
}

// newDrivers returns an empty set. Its drivers propose changes on behalf of by.
func newDrivers(log DriverLog, hosts DriverHosts, by string, l *slog.Logger) *Drivers {
	return &Drivers{
		log: log, hosts: hosts, by: by, slog: l,
		live: map[migration.ID]status.LiveMove{}, inventories: map[migration.ID]*workerapi.Inventory{},
	}
}

// Run drives migrations until ctx is done and then waits for the drivers. ctx must end when this coordinator loses
// leadership.
func (s *Drivers) Run(ctx context.Context) {
	wait.Serve(ctx, s.log.Changed, s.underWay, func(id migration.ID, _ bool) { s.drive(ctx, id) })
}

func (s *Drivers) underWay() map[migration.ID]bool {
	ids := map[migration.ID]bool{}
	s.log.Read(func(st *record.State) {
		for id, m := range st.Migrations {
			if !m.Phase.Final() {
				ids[id] = true
			}
		}
	})
	return ids
}

func (s *Drivers) drive(ctx context.Context, id migration.ID) {
	d := &driver{
		id: id, log: s.log, hosts: s.hosts, by: s.by, slog: s.slog, turns: &s.turns, prelude: s.Prelude,
		inventory: s.inventory(id),
		progress:  func(st workerapi.SessionState) { s.note(id, st) },
		waiting:   func(waits []reason.Reason) { s.noteWaits(id, waits) },
	}
	defer s.end(id)
	s.slog.Info("driving migration", "migration", id)
	if d.run(ctx) == nil {
		m := d.view.Migration
		s.slog.Info("migration ended", "migration", id, "workload", m.Workload, "phase", m.Phase, "blackout", m.Blackout, "reason", m.Reason)
	}
}

// Inspected stores the inventory from admission, so that the driver need not inspect the tree again. Call it before the
// migration is recorded.
func (s *Drivers) Inspected(id migration.ID, inv workerapi.Inventory) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inventories[id] = &inv
}

// NotAdmitted discards the inventory stored by Inspected.
func (s *Drivers) NotAdmitted(id migration.ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.inventories, id)
}

func (s *Drivers) inventory(id migration.ID) *workerapi.Inventory {
	s.mu.Lock()
	defer s.mu.Unlock()
	inv := s.inventories[id]
	delete(s.inventories, id)
	return inv
}

func (s *Drivers) note(id migration.ID, st workerapi.SessionState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.live[id]
	if st.Role == migration.Source {
		l.Source = st
	} else {
		l.Target = st
	}
	s.live[id] = l
	s.changed.Broadcast()
}

func (s *Drivers) noteWaits(id migration.ID, waits []reason.Reason) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.live[id]
	l.Waits = waits
	s.live[id] = l
	s.changed.Broadcast()
}

// keepEnded is the number of ended migrations whose last progress is kept for later queries.
const keepEnded = 100

func (s *Drivers) end(id migration.ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = append(s.ended, id)
	for len(s.ended) > keepEnded {
		delete(s.live, s.ended[0])
		s.ended = s.ended[1:]
	}
}

// Live returns the latest state of id's driver, even after it has ended, or the zero value.
func (s *Drivers) Live(id migration.ID) status.LiveMove {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.live[id]
}

// Changed returns a channel that is closed at the next change of any driver's LiveMove state.
func (s *Drivers) Changed() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changed.Next()
}
