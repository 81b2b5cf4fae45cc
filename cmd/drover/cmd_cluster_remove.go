package main

import (
	"bufio"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
)

var pageClusterRemove = page{
	use:   "remove COORDINATOR",
	short: "remove a coordinator from the cluster",
	long: `Removes a coordinator permanently. A dead coordinator counts towards the required majority until it is removed. A leader hands over first. The command refuses to remove the last coordinator, and refuses if a majority of the remaining ones does not answer.

Afterwards stop the daemon and destroy its state directory, which holds the key of the certificate authority. Add a replacement with drover token new --role coordinator and drover join; it may reuse the name. Workers and clients continue with the other coordinators in their configuration.`,
	example: `drover cluster remove c2
drover cluster remove c2 --yes && drover token new --role coordinator`,
	exits: exits{
		errs.NotFound: "there is no such coordinator",
		errs.Conflict: "it is the last coordinator, or too few of the others answer",
	},
}

func (a *app) cmdClusterRemove() *cobra.Command {
	var yes bool
	cmd := a.command(pageClusterRemove, nil)
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		if !yes && (!a.asks || a.json) {
			return badUse(cmd, "--yes is missing, and there is nobody to ask")
		}
		return nil
	}
	cmd.RunE = a.askOne(func(ctx context.Context, c *cluster, name string) error {
		if !yes {
			if err := a.confirm(ctx, c, name); err != nil {
				return err
			}
		}
		status, err := c.RemoveCoordinator(ctx, name)
		if err != nil {
			return err
		}
		a.Say("removed %s; %s", name, tolerates(len(status.Coordinators)))
		return a.Show(render.Cluster(status))
	})
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	return cmd
}

// confirm asks the user to confirm the removal.
func (a *app) confirm(ctx context.Context, c *cluster, name string) error {
	status, err := c.Cluster(ctx)
	if err != nil {
		return err
	}
	m, ok := memberNamed(status, name)
	if !ok {
		return errs.New(errs.NotFound, "no coordinator is called %q", name).WithNext("drover status lists them")
	}
	a.Question(fmt.Sprintf("take %s at %s, which is %s, out of the cluster %s for good; %s? [y/N] ",
		name, m.Address, render.CoordinatorState(m), status.Name, tolerates(len(status.Coordinators)-1)))
	defer a.Answered()
	answer, err := a.typed(ctx)
	if err == nil && answer != "y" && answer != "yes" {
		err = errs.New(errs.Failed, "%s stays a coordinator", name)
	}
	return err
}

// typed reads a line from the user and returns it in lower case.
func (a *app) typed(ctx context.Context) (string, error) {
	lines := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(a.in).ReadString('\n')
		lines <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case <-ctx.Done():
		return "", ctx.Err()
	case line := <-lines:
		return line, nil
	}
}

func memberNamed(status api.ClusterStatus, name string) (api.CoordinatorState, bool) {
	for _, m := range status.Coordinators {
		if m.Name == name {
			return m, true
		}
	}
	return api.CoordinatorState{}, false
}

// tolerates says how many of n coordinators may fail.
func tolerates(n int) string {
	if may := (n - 1) / 2; may > 0 {
		return fmt.Sprintf("of the %d that remain %d may fail", n, may)
	}
	return fmt.Sprintf("of the %d that remain none may fail", n)
}
