package inprocess

import (
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/testenv/fakehost"
	"drover/testenv/testwait"
	workerapi "drover/worker/api"
)

// Run starts a service on a host.
func (c *Cluster) Run(name, host string) {
	c.t.Helper()
	must(c.API().Run(c.t.Context(), api.RunRequest{Spec: fakehost.Spec(name), Host: host}))(c.t)
}

// Migrate begins a move with a short probation.
func (c *Cluster) Migrate(name, to string) migration.ID {
	c.t.Helper()
	req := api.MigrateRequest{Workload: name, To: to, Options: workerapi.MoveOptions{Probation: 100 * time.Millisecond}}
	return must(c.API().Migrate(c.t.Context(), req))(c.t).ID
}

// Finish waits for the end of a move, under whichever leader, and returns its record.
func (c *Cluster) Finish(id migration.ID) (last api.Migration) {
	c.t.Helper()
	testwait.Until(c.t, "the move ends", func() bool {
		return c.API().WatchMigration(c.t.Context(), id, func(m api.Migration) error {
			last = m
			return nil
		}) == nil
	})
	return last
}

// AwaitOnlyOn waits until a service runs on a host, and no other has a copy of it.
func (c *Cluster) AwaitOnlyOn(name, host string) {
	c.t.Helper()
	testwait.Until(c.t, name+" runs only on "+host, func() bool {
		return slices.Equal(c.World.Running(name), []string{host}) && slices.Equal(c.World.Living(name), []string{host})
	})
}
