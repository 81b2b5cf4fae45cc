package main

import (
	"context"
	"io"
	"time"

	"drover/client"
	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/model/workload"
)

// webOrders implements web.Options.Orders with the code of drover adopt and drover restart.
type webOrders struct{ finder *client.Finder }

func (o webOrders) begin(notes io.Writer) (*app, *cluster) {
	return &app{out: io.Discard, err: notes, Printer: &render.TextPrinter{Out: io.Discard, Err: notes}},
		&cluster{Client: &client.Client{Coordinator: o.finder.Coordinator(), Finder: o.finder}}
}

func (o webOrders) Adopt(ctx context.Context, chosen api.Unmanaged, notes io.Writer) error {
	a, c := o.begin(notes)
	var done adoptions
	for _, s := range chosen.Services {
		one, req := adoption{Host: chosen.Host, Service: s, Result: resultLeft}, api.RunRequest{}
		if s.Project != "" {
			req.Spec.Fallback = workload.MoveCold
		}
		if adoptable(s) {
			a.Say("adopting %s as %s", s.Name, s.Spec.Name)
			if err := a.adoptFound(ctx, c, req, chosen, s); err != nil {
				return err
			}
			one.Result = resultAdopted
		}
		done = append(done, one)
	}
	return done.markProjects(ctx, c)
}

func (o webOrders) RestartSet(ctx context.Context, name string, grace time.Duration, notes io.Writer) error {
	a, c := o.begin(notes)
	members, err := membersOf(ctx, c, name)
	if err != nil {
		return err
	}
	return a.restartSet(ctx, c, render.Set{Name: name, Members: members}, grace)
}
