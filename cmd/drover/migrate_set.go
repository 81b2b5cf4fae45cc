package main

import (
	"cmp"
	"context"
	"strings"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
)

// setRequest returns what --with and --alone ask for, or nil.
func setRequest(flags api.SetRequest) *api.SetRequest {
	if len(flags.With) == 0 && !flags.Alone {
		return nil
	}
	return &flags
}

// allAt reports whether all these workloads run on that host.
func allAt(ctx context.Context, c *cluster, names []string, host string) bool {
	for _, name := range names {
		if w, err := c.Workload(ctx, name); err != nil || !isAt(w, host) {
			return false
		}
	}
	return true
}

// printSetMembers names the workloads that move with an admitted one.
func (a *app) printSetMembers(ctx context.Context, c *cluster, m api.Migration) {
	var names []string
	for _, id := range m.With {
		if member, err := c.Migration(ctx, id); err == nil {
			names = append(names, member.Workload)
		}
	}
	if len(names) > 0 {
		a.Say("%s moves with %s: all of them, or none", m.Workload, strings.Join(names, " and "))
	}
}

// awaitSetMembers waits for the end of the other migrations of a set, and returns the first failure.
func (f *following) awaitSetMembers(ctx context.Context, with []migration.ID) (failed error) {
	for _, id := range with {
		var last api.Migration
		events, ended := watchMigration(ctx, f.cluster, id)
		for ended != nil {
			select {
			case e := <-events:
				if e.note == "" {
					last = e.value
				}
			case err := <-ended:
				if ended = nil; err != nil {
					return err
				}
			case <-f.interrupts:
				return errs.New(errs.Failed, "stopped watching: %s goes on in the cluster", id).WithNext("drover watch %s", id)
			}
		}
		err := outcome(last)
		switch {
		case err != nil:
			failed = cmp.Or(failed, err)
		case last.Options.IsCold():
			f.Say("%s has moved too: it was restarted, and down for %s", last.Workload, render.Span(last.Blackout))
		default:
			f.Say("%s has moved too, and was paused for %s", last.Workload, render.Span(last.Blackout))
		}
	}
	return failed
}
