package viewstest

import (
	"context"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// The set shop stands for three workloads of node-1, in overviews that ask for sets.
const shop, shopFrom, shopTo = "shop", 15, 18

func (f *Fleet) warning() workerapi.Finding {
	return workerapi.Finding{Check: "files", Host: "node-1", Verdict: workerapi.Go, Grade: workerapi.Warning, Detail: f.text, Mend: "drover prepare node-1"}
}

// withSets answers the fields Sets and About of a query.
func (f *Fleet) withSets(o api.Overview, q api.OverviewQuery) api.Overview {
	if !q.Sets || len(o.Workloads) < shopTo {
		return o
	}
	members := slices.Clone(o.Workloads[shopFrom:shopTo])
	set := api.WorkloadRow{Name: shop, Set: shop, Host: "node-1", State: workload.Running}
	for i, unit := range []string{"postgresql@17-main", "redis-server", "nginx"} {
		m := &members[i]
		m.Set, m.Adopted = shop, "unit "+unit+".service"
		set.Members, set.Memory, set.CPU = append(set.Members, m.Name), set.Memory+m.Memory, set.CPU+m.CPU
	}
	members[0].Jobs, members[2].Jobs, members[2].Address = []string{"/etc/cron.d/dump#" + f.text}, []string{"certbot.timer"}, "10.0.0.51/24"
	o.Workloads, o.Moves = slices.Replace(slices.Clone(o.Workloads), shopFrom, shopTo, set), slices.Clone(o.Moves)
	o.Moves[5].Set, o.Moves[5].Members = shop, set.Members
	if q.About.Name == shop {
		o.Workloads, o.Moves = []api.WorkloadRow{set}, o.Moves[5:6]
		o.Details = &api.Details{
			Members: members, Warnings: []api.Warning{{Workload: members[2].Name, Finding: f.warning()}},
			Problems: Check(api.KindWorkload, members[1].Name, api.HealthWarning, f.reasons("points-late")[0]).Problems,
		}
	}
	return o
}

// Discover implements api.Calls.
func (f Fleet) Discover(_ context.Context, q api.UnmanagedQuery) ([]api.Unmanaged, error) {
	unit := func(name, set, port string, way api.Way, why ...workerapi.Finding) api.Service {
		return api.Service{
			Service: workerapi.Service{Name: name + ".service", Ports: []string{port}}, Set: set, Moves: way, Why: why,
			Spec: &workload.Spec{Name: name, Kind: workload.Adopt, Find: workload.Find{Unit: name}},
		}
	}
	return []api.Unmanaged{{Host: q.Hosts[0], Services: []api.Service{
		unit("nginx", "wiki", "443", api.WayLive), unit("mariadb", "wiki", "127.0.0.1:3306", api.WayLive), unit("exim4", "", "25", api.WayCold, f.warning()),
		{Service: workerapi.Service{Name: f.text}, Kept: true},
	}}}, nil
}

// Maintain implements api.Coordinator. It answers as to a dry run.
func (f Fleet) Maintain(_ context.Context, spec api.MaintenanceSpec, _ bool) (api.Maintenance, error) {
	spec.Name = "maint-1"
	m := api.Maintenance{Spec: spec, Forecast: &api.MaintenanceForecast{Waves: 1}, Warnings: []api.Warning{{Workload: "nginx-17", Finding: f.warning()}}}
	for _, w := range f.All.Workloads[shopFrom-1 : shopTo] {
		m.Forecast.Moves = append(m.Forecast.Moves, api.MaintenanceMove{
			Workload: w.Name, Wave: 1, From: w.Host, To: "node-2", Way: api.WayLive, Pause: 300 * time.Millisecond,
		})
	}
	return m, nil
}
