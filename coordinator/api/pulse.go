package api

import (
	"reflect"
	"slices"

	"drover/internal/errs"
	"drover/internal/model/routes"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// PulsePath is the route for pulses. A follower handles it itself and forwards the pulses in batches.
const PulsePath = "/v1/pulse"

// Pulse is a heartbeat encoded as the changes since an earlier one.
type Pulse struct {
	ID   uint64 `json:"id"`             // random, not 0
	Base uint64 `json:"base,omitempty"` // ID of the earlier pulse; 0 if this one is complete

	Facts      *workerapi.HostFacts `json:"facts,omitempty"` // nil if only the next four fields changed
	MemoryFree int64                `json:"memory_free"`
	DiskFree   int64                `json:"disk_free"`
	Load1      float64              `json:"load1"`
	Routes     routes.Version       `json:"routes,omitzero"`

	// Workloads is nil if Usage, Points and CPU cover all changes. They refer to indexes in the earlier list.
	Workloads *[]workload.Status       `json:"workloads,omitempty"`
	Usage     [][5]int64               `json:"usage,omitempty"` // index, RSS, Apart, Processes, Threads
	Points    map[int]*workload.Points `json:"points,omitempty"`
	CPU       map[int]int              `json:"cpu,omitempty"`

	Sessions []workerapi.SessionState `json:"sessions,omitempty"`
}

// PulseReply answers a pulse. It is always complete, because a worker uses it to decide which trees it owns.
type PulseReply struct {
	HeartbeatReply
	// Again is set if the leader does not know the pulse's base and has ignored the pulse. All other fields are then
	// empty.
	Again bool `json:"again,omitempty"`
}

// NewPulse returns the changes from before, whose ID was base, to now. With base 0 the pulse is complete.
func NewPulse(id, base uint64, before, now Heartbeat) Pulse {
	p := Pulse{
		ID: id, Base: base, Sessions: now.Sessions,
		MemoryFree: now.Facts.MemoryFree, DiskFree: now.Facts.DiskFree, Load1: now.Facts.Load1, Routes: now.Facts.Routes,
	}
	if p.setGauges(&before.Facts); base == 0 || !reflect.DeepEqual(&before.Facts, &now.Facts) {
		p.Facts = &now.Facts
	}
	if base == 0 || !p.noteChanges(before.Workloads, now.Workloads) {
		all := append([]workload.Status{}, now.Workloads...) // not null in JSON
		p.Workloads, p.Usage, p.Points, p.CPU = &all, nil, nil, nil
	}
	return p
}

// noteChanges fills in Usage, Points and CPU, and reports whether they cover all differences between the lists.
func (p *Pulse) noteChanges(before, now []workload.Status) bool {
	if len(before) != len(now) {
		return false
	}
	for i, st := range before {
		if u := usageOf(i, &now[i]); u != usageOf(i, &st) {
			p.Usage = append(p.Usage, u)
			setUsage(&st, u)
		}
		if !reflect.DeepEqual(st.Points, now[i].Points) {
			if p.Points == nil {
				p.Points = map[int]*workload.Points{}
			}
			p.Points[i], st.Points = now[i].Points, now[i].Points
		}
		if st.CPU != now[i].CPU {
			if p.CPU == nil {
				p.CPU = map[int]int{}
			}
			p.CPU[i], st.CPU = now[i].CPU, now[i].CPU
		}
		if !reflect.DeepEqual(&st, &now[i]) {
			return false
		}
	}
	return true
}

// After applies the pulse to its base and returns the full heartbeat. It does not modify before.
func (p Pulse) After(before Heartbeat) (Heartbeat, error) {
	if p.ID == 0 || p.Base == 0 && (p.Facts == nil || p.Workloads == nil) {
		return Heartbeat{}, errs.New(errs.Invalid, "the pulse has no ID, or is neither whole nor has a base")
	}
	if p.Facts != nil {
		before.Facts = *p.Facts
	}
	if p.Workloads != nil {
		before.Workloads = *p.Workloads
	}
	hb := Heartbeat{Facts: before.Facts, Workloads: slices.Clone(before.Workloads), Sessions: p.Sessions}
	p.setGauges(&hb.Facts)
	for _, u := range p.Usage {
		if u[0] < 0 || u[0] >= int64(len(hb.Workloads)) {
			return Heartbeat{}, errs.New(errs.Invalid, "the pulse's base has no service %d", u[0])
		}
		setUsage(&hb.Workloads[u[0]], u)
	}
	for i, points := range p.Points {
		if i < 0 || i >= len(hb.Workloads) {
			return Heartbeat{}, errs.New(errs.Invalid, "the pulse's base has no service %d", i)
		}
		hb.Workloads[i].Points = points
	}
	for i, cpu := range p.CPU {
		if i < 0 || i >= len(hb.Workloads) {
			return Heartbeat{}, errs.New(errs.Invalid, "the pulse's base has no service %d", i)
		}
		hb.Workloads[i].CPU = cpu
	}
	return hb, nil
}

func (p Pulse) setGauges(f *workerapi.HostFacts) {
	f.MemoryFree, f.DiskFree, f.Load1, f.Routes = p.MemoryFree, p.DiskFree, p.Load1, p.Routes
}

func usageOf(i int, st *workload.Status) [5]int64 {
	return [5]int64{int64(i), st.RSS, st.Apart, int64(st.Processes), int64(st.Threads)}
}

func setUsage(st *workload.Status, u [5]int64) {
	st.RSS, st.Apart, st.Processes, st.Threads = u[1], u[2], int(u[3]), int(u[4])
}
