package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/wait"
)

var pagePointsVerify = page{
	use:   "verify SERVICE",
	short: "read and check a service's restore points now",
	long: `Has every host read all its restore points of a service from the disk, at full speed. A damaged copy is repaired from another one if there is one, and a running service sends its next point whole. Hosts also do this by themselves, in the background.

With --offsite, one host instead downloads and checks all that the service has at its off-site target. Damage then shows in drover health, and the next copy sends again what the service still has.`,
	example: `drover points verify web
drover points verify web --offsite`,
	exits: exits{errs.NotFound: "there is no such service", errs.Failed: "a point is damaged, there is none, or a host could not read its points"},
}

func (a *app) cmdPointsVerify() *cobra.Command {
	var cmd *cobra.Command
	var offsite bool
	cmd = a.command(pagePointsVerify, a.ask(func(ctx context.Context, c *cluster, args []string) error {
		name := args[0]
		if offsite {
			return a.verifyOffsite(ctx, c, name)
		}
		watching, stop := context.WithCancel(ctx)
		stopped := make(chan struct{})
		go func() {
			defer close(stopped)
			for wait.Sleep(watching, 5*time.Second) {
				list, _ := c.Points(watching, name) // without an answer there is nothing to show
				for _, p := range list.Points {
					if p.Reading > 0 {
						fmt.Fprintf(cmd.ErrOrStderr(), "%s has read %d %% of the point from %s\n", p.Host, p.Reading, p.Time.UTC().Format(time.RFC3339))
					}
				}
			}
		}()
		found, err := c.VerifyPoints(ctx, name)
		stop()
		if <-stopped; err != nil {
			return err
		}
		if err := a.Show(render.Verified(found)); err != nil {
			return err
		}
		return verifyError(name, found)
	}))
	cmd.Flags().BoolVar(&offsite, "offsite", false, "read the points at its off-site target instead")
	return cmd
}

// verifyError returns nil if there are points, and all were read and are whole.
func verifyError(name string, found api.Verified) error {
	damaged := slices.ContainsFunc(found.Points, func(p api.Point) bool { return p.Damage != "" })
	unread := strings.Join(found.Unread, "; ")
	switch {
	case damaged && unread != "":
		return errs.New(errs.Failed, "%s has damaged restore points, and not all of its points were read: %s", name, unread).WithNext("drover health")
	case damaged:
		return errs.New(errs.Failed, "%s has damaged restore points", name).
			WithNext("check those disks; the points stay until --keep ends them, and a running service sends a whole one: drover list points %s", name)
	case unread != "":
		return errs.New(errs.Failed, "not all restore points of %s were read: %s", name, unread).WithNext("drover health")
	case len(found.Points) == 0:
		return errs.New(errs.Failed, "%s has no restore point", name).WithNext("drover show %s", name)
	}
	return nil
}

func (a *app) verifyOffsite(ctx context.Context, c *cluster, name string) error {
	found, said := []api.Point{}, time.Now()
	err := c.VerifyOffsite(ctx, name, func(now api.VerifyingOffsite) error {
		if found = append(found, now.Points...); time.Since(said) > sayEvery {
			a.Say("%s has read %s of %s", now.Host, render.BytesOf(now.Done), render.BytesOf(now.Total))
			said = time.Now()
		}
		return nil
	})
	if err == nil {
		err = a.Show(render.Verified{Points: found})
	}
	switch {
	case err != nil:
		return err
	case len(found) == 0:
		return errs.New(errs.Failed, "the off-site target of %s has no point of it", name).WithNext("drover health")
	case slices.ContainsFunc(found, func(p api.Point) bool { return p.Damage != "" }):
		return errs.New(errs.Failed, "%s has damaged off-site points", name).
			WithNext("check that store; the next copy sends again what the service still has: drover list points %s", name)
	}
	return nil
}
