package plans

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/reason"
)

// Waves are drains that follow each other, with each host open again before the next begins.
type Waves struct {
	Drains []api.PlanSpec
	Return bool // workloads go back to a host before the next drain
}

// Wave is the prediction for one of them.
type Wave struct {
	Items []api.PlanResult
	Moves []api.MaintenanceMove
	Takes time.Duration // its drain, and the way back
}

// Rehearse is the function Rehearse for each drain, from the state that the earlier ones would leave.
func (ws Waves) Rehearse(s State) (all []Wave) {
	s.Hosts, s.Workloads, s.Owned = slices.Clone(s.Hosts), slices.Clone(s.Workloads), maps.Clone(s.Owned)
	s.Seen = maps.Clone(s.Seen)
	for name, one := range s.Seen {
		one.Target = "" // it may be that of another wave
		s.Seen[name] = one
	}
	turn, hosts := map[string]int{}, map[string]*api.Host{}
	for n, spec := range ws.Drains {
		for _, host := range spec.Drained() {
			turn[host] = n
		}
	}
	for n, spec := range ws.Drains {
		for i := range s.Hosts {
			h := &s.Hosts[i]
			if own, has := turn[h.Name]; has {
				h.DrainsNext = max(0, own-n)
			}
			hosts[h.Name] = h
		}
		s.index = nil
		report, d := rehearse(spec, s)
		wave := Wave{Items: report.Items, Moves: d.ways(report.Items, n+1)}
		if report.Forecast != nil {
			wave.Takes = report.Forecast.Takes
		}
		for _, m := range wave.Moves {
			switch w := d.workload(m.Workload); {
			case m.To == "":
			case ws.Return:
				m.From, m.To = m.To, m.From
				wave.Moves, wave.Takes = append(wave.Moves, m), 2*report.Forecast.Takes
			default:
				hosts[m.From].Facts.MemoryFree += w.Status.RSS
				hosts[m.To].Facts.MemoryFree -= w.Status.RSS
				if w.Owner = m.To; s.Owned != nil {
					s.Owned[m.From]--
					s.Owned[m.To]++
				}
			}
		}
		all = append(all, wave)
	}
	return all
}

// ways says what a rehearsed drain does with each workload that lives.
func (d *decision) ways(items []api.PlanResult, wave int) (all []api.MaintenanceMove) {
	last := d.lastMoves()
	for _, item := range items {
		w := d.workload(item.Workload)
		m := api.MaintenanceMove{Workload: w.Name, Wave: wave, From: w.Owner, Way: api.WayLive}
		if len(item.Reasons) > 0 {
			m.Why = item.Reasons[0]
		}
		switch code := m.Why.Code; {
		case item.From != "":
			m.To, m.Pause, m.Measured = item.To, pauseOf(item, last[w.Name]), last[w.Name] != nil
			if item.Options.IsCold() {
				m.Way = api.WayCold
			}
		case code == reason.WorkloadExited || code == reason.WorkloadLost:
			continue
		case code == reason.WorkloadStays:
			m.Way = api.WayStays
		case code != reason.WaitsForMigration:
			m.Way = api.WayNone
		}
		all = append(all, m)
	}
	slices.SortStableFunc(all, func(a, b api.MaintenanceMove) int { return cmp.Compare(a.From, b.From) })
	return all
}
