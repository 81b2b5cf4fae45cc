package web

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/internal/errs"
)

// preparation prepares a host, or only asks what it lacks, and returns the last state.
func preparation(ctx context.Context, o order, dryRun bool, notes io.Writer) (*api.Preparation, error) {
	last := &api.Preparation{}
	return last, o.Prepare(ctx, o.name, api.PrepareRequest{DryRun: dryRun}, func(now api.Preparation) error {
		if now.Doing == "" {
			*last = now
		} else {
			fmt.Fprintln(notes, now.Doing)
		}
		return nil
	})
}

func prepareHost(ctx context.Context, o order, _ orders, notes io.Writer) error {
	p, err := preparation(ctx, o, false, notes)
	if err != nil {
		return err
	}
	for _, note := range slices.Concat(p.Notes, p.Unknown) {
		fmt.Fprintln(notes, "note:", note)
	}
	for _, m := range p.Left {
		fmt.Fprintf(notes, "left: %s %s: %s\n", m.Kind, m.Name, cmp.Or(m.ByHand, m.Detail))
	}
	switch {
	case len(p.Left) > 0:
		return errs.New(errs.Refused, "%s lacks what drover cannot add", o.name).WithNext("do there what is listed, and prepare it again")
	case len(p.Unknown) > 0:
		return errs.New(errs.Unavailable, "the needs of some services are not known").WithNext("prepare it again when the listed causes are gone")
	case len(p.Workloads) > 0:
		fmt.Fprintf(notes, "%s has the packages, users and files of %s\n", o.name, strings.Join(p.Workloads, ", "))
	}
	return nil
}
