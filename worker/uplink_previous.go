package worker

import (
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/routes"
	workerapi "drover/worker/api"
)

// forPrevious returns a copy of a heartbeat that a coordinator of protocol.Previous can read.
func forPrevious(hb api.Heartbeat) api.Heartbeat {
	hb.Facts.OldData = nil
	hb.Facts.Tunnel.Key = routes.Key{}
	hb.Facts.Tunnel.Rotation = 0
	hb.Facts.DecisionsSum = ""
	hb.Facts.Undecided = nil
	hb.Facts.SetAside = slices.Clone(hb.Facts.SetAside)
	for i := range hb.Facts.SetAside {
		hb.Facts.SetAside[i].Bytes = 0
	}
	hb.Facts.Points = slices.Clone(hb.Facts.Points)
	for i := range hb.Facts.Points {
		hb.Facts.Points[i].Trial = workerapi.Trial{}
	}
	hb.Workloads = slices.Clone(hb.Workloads)
	for i := range hb.Workloads {
		hb.Workloads[i].KeptUntil = time.Time{}
		hb.Workloads[i].Spec.Accepted = nil
		hb.Workloads[i].Closed = nil
		if said := hb.Workloads[i].Points; said != nil {
			hb.Workloads[i].Points = new(*said)
			hb.Workloads[i].Points.Missed = 0
		}
	}
	hb.Sessions = slices.Clone(hb.Sessions)
	for i := range hb.Sessions {
		hb.Sessions[i].HoldBroken = time.Time{}
		hb.Sessions[i].Unchanged = false
		hb.Sessions[i].NotLive = false
		hb.Sessions[i].Files = ""
	}
	return hb
}
