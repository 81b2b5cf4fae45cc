package main

import (
	"bufio"
	"context"
	"fmt"
	"strings"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
)

// removeCoordinator removes a coordinator. Unless that is confirmed already, it asks the user first.
func (a *app) removeCoordinator(ctx context.Context, c *cluster, name string, confirmed bool) error {
	if !confirmed {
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
