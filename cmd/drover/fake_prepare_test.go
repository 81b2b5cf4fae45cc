package main

import (
	"cmp"
	"context"

	"drover/coordinator/api"
	workerapi "drover/worker/api"
)

// preparing adds Prepare to a fake cluster. Each host lacks a package, and on gamma a number is taken.
type preparing struct{ api.Calls }

func (preparing) Prepare(_ context.Context, host string, req api.PrepareRequest, send func(api.Preparation) error) error {
	p := api.Preparation{Host: host, Workloads: []string{"web"}}
	p.Missing = []workerapi.Missing{{Kind: workerapi.MissingPackage, Name: "nginx", Workloads: p.Workloads}}
	if host == "gamma" {
		p.Missing = append(p.Missing, workerapi.Missing{Kind: workerapi.MissingUser, Name: "web", Detail: "taken", ByHand: "renumber", Blocks: true})
	}
	p.Left = p.Missing
	if err := send(p); err != nil || req.DryRun || host == "gamma" {
		return err
	}
	p.Left = []workerapi.Missing{}
	return cmp.Or(send(api.Preparation{Doing: "apt-get install nginx"}), send(p))
}
