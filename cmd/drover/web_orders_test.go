package main

import (
	"context"
	"io"
	"testing"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// adopting is a cluster that can only adopt and label containers of the project shop.
type adopting struct {
	api.Calls
	all      []api.Workload
	labelled api.LabelRequest
}

func (c *adopting) Workloads(context.Context) ([]api.Workload, error) { return c.all, nil }

func (c *adopting) Run(_ context.Context, req api.RunRequest) (api.Workload, error) {
	w := api.Workload{Name: req.Spec.Name, Spec: req.Spec, Owner: req.Host, Labels: req.Labels}
	w.Status.Project = &workload.Project{Name: "shop"}
	c.all = append(c.all, w)
	return w, nil
}

func (c *adopting) Label(_ context.Context, req api.LabelRequest) error {
	c.labelled = req
	return nil
}

func (c *adopting) orders() webOrders {
	return webOrders{client.NewFinder([]string{"ceres:7201"}, func(string) api.Coordinator { return c })}
}

func TestThePageAdoptsAComposeProjectAsAWhole(t *testing.T) {
	c, found := &adopting{}, api.Unmanaged{Host: "alpha"}
	for _, name := range []string{"web", "db"} {
		spec := workload.Spec{Name: name, Kind: workload.Adopt, Find: workload.Find{Container: "docker:" + name}}
		found.Services = append(found.Services, api.Service{Service: workerapi.Service{Project: "shop"}, Set: "shop", Spec: &spec})
	}
	err := c.orders().Adopt(t.Context(), found, io.Discard)
	if err != nil || len(c.labelled.Workloads) != 2 || c.labelled.Set[api.ProjectLabel] != "shop" || c.all[0].Spec.Fallback != workload.MoveCold {
		t.Errorf("%v: %+v", err, c)
	}
}

func TestThePageStopsNoSetThatItCouldNotStart(t *testing.T) {
	plain := workload.Spec{Kind: workload.Adopt, Find: workload.Find{Pid: 7}}
	c := &adopting{all: []api.Workload{{Name: "db", Spec: plain, Labels: map[string]string{api.SetLabel: "shop"}}}}
	if err := c.orders().RestartSet(t.Context(), "shop", 0, io.Discard); errs.KindOf(err) != errs.Refused {
		t.Error(err)
	}
}
