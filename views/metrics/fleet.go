package metrics

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/views"
)

func writeCluster(w *writer, c api.ClusterStatus) {
	w.Gauge("cluster_info", "The cluster's name.")(1, "name", c.Name)
	w.Gauge("cluster_has_leader", "Whether a coordinator leads.")(truth(c.Leader != ""))
	w.Gauge("cluster_term", "The Raft term, which rises with each election.")(float64(c.Term))
	type row = api.CoordinatorState
	t := table[row]{w, c.Coordinators, func(m row) []string { return []string{"coordinator", m.Name} }}
	t.gauge("coordinator_up", "Whether the coordinator answers.", func(m row) float64 { return truth(m.Healthy) })
}

// writeHealth writes the problems by their codes. Their sentences change too often to be labels.
func writeHealth(w *writer, h api.Health) {
	w.Gauge("health_status", "As drover health: 0 ok, 1 warning, 2 error.")(float64(h.Status.Rank()))
	put := w.Gauge("problem", "1 for each problem that drover health lists.")
	for _, c := range h.Checks {
		written := map[api.Problem]bool{} // a subject can have one code several times
		for _, p := range c.Problems {
			if key := (api.Problem{Subject: p.Subject, Severity: p.Severity}); !written[key] {
				written[key] = true
				put(1, "code", c.Code, "kind", string(p.Kind), "name", p.Name, "severity", string(p.Severity),
					"muted", strconv.FormatBool(c.Muted != nil))
			}
		}
	}
}

// writeFleet writes the gauges that only a leader knows.
func writeFleet(w *writer, s views.Snapshot) {
	writeHosts(w, s.Hosts)
	writeWorkloads(w, s.Overview)
	writeEnds(w, s.Workloads)
	writeMoves(w, s.Overview)
	writePlans(w, s.Plans)
	writeDrills(w, s)
}

func writeHosts(w *writer, hosts []api.HostRow) {
	type row = api.HostRow
	t := table[row]{w, hosts, func(h row) []string { return []string{"host", h.Name} }}
	t.gauge("host_up", "Whether the host sends heartbeats.", func(h row) float64 { return truth(h.State == "up") })
	t.gauge("host_cordoned", "Whether the host is cordoned.", func(h row) float64 { return truth(h.Cordoned) })
	t.gauge("host_workloads", "The host's services that have not ended.",
		func(h row) float64 { return float64(h.Workloads) })
	t = t.where(func(h row) bool { return h.State == "up" && h.MemoryTotal > 0 })
	t.gauge("host_memory_size_bytes", "The host's memory.", func(h row) float64 { return float64(h.MemoryTotal) })
	t.gauge("host_memory_free_bytes", "Available memory, less what moves have reserved.",
		func(h row) float64 { return float64(h.MemoryFree) })
	t.gauge("host_disk_free_bytes", "Free space in the worker's state directory.",
		func(h row) float64 { return float64(h.DiskFree) })
}

func writeWorkloads(w *writer, o api.Overview) {
	states := map[workload.State]int{
		workload.Starting: 0, workload.Running: 0, workload.Stopped: 0, workload.Migrating: 0, workload.HeldState: 0,
		workload.Exited: 0, workload.Lost: 0, workload.Silent: 0,
	}
	maps.Copy(states, o.Totals.Workloads)
	put := w.Gauge("workloads", "Services by state.")
	for _, s := range slices.Sorted(maps.Keys(states)) {
		put(float64(states[s]), "state", string(s))
	}
	type row = api.WorkloadRow
	t := table[row]{w, o.Workloads, func(r row) []string { return []string{"workload", r.Name} }}
	t.where(func(r row) bool { return r.Stale }).gauge("workload_stale", "1 for each service that maps files which its host has replaced.",
		func(row) float64 { return 1 })
	t = t.where(func(r row) bool { return r.Every > 0 })
	t.gauge("point_interval_seconds", "How often a protected service should get a restore point.",
		func(r row) float64 { return r.Every.Seconds() })
	t.where(func(r row) bool { return !r.Offsite.IsZero() }).gauge("offsite_timestamp_seconds", "The instant of its newest off-site point.",
		func(r row) float64 { return timestamp(r.Offsite) })
	t = t.where(func(r row) bool { return !r.Point.IsZero() })
	t.gauge("point_timestamp_seconds", "The instant of its newest restore point.",
		func(r row) float64 { return timestamp(r.Point) })
	t.gauge("point_pause_seconds", "How long it was paused for that point.",
		func(r row) float64 { return r.PointPause.Seconds() })
}

// writeEnds writes how trees have ended. A workload whose first tree still runs has no sample.
func writeEnds(w *writer, workloads []api.WorkloadRow) {
	type row = api.WorkloadRow
	t := table[row]{w, workloads, func(r row) []string { return []string{"workload", r.Name} }}
	put := w.Counter("workload_restarts_total", "How often a service was started again after it had ended.")
	for _, r := range t.where(func(r row) bool { return r.Restarts > 0 }).rows {
		put(float64(r.Restarts), t.labels(r)...)
	}
	put = w.Gauge("workload_ended", "1 for each service that has ended, with the cause and whether it is restarted.")
	for _, r := range t.where(func(r row) bool { return r.End != nil }).rows {
		put(1, "workload", r.Name, "cause", string(r.End.Cause), "restarting", strconv.FormatBool(r.End.Restarting))
	}
	put = w.Gauge("workload_last_end_timestamp_seconds", "When the service last ended, with the cause.")
	for _, r := range workloads {
		if end := cmp.Or(r.End, r.Last); end != nil {
			put(timestamp(end.At), "workload", r.Name, "cause", string(end.Cause))
		}
	}
}

func writeMoves(w *writer, o api.Overview) {
	put, written := w.Gauge("migrations_active", "Moves under way, by phase."), map[migration.Phase]bool{}
	for _, step := range migration.Table {
		if !written[step.From] {
			written[step.From] = true
			put(float64(o.Totals.Moves[step.From]), "phase", strings.ToLower(string(step.From)))
		}
	}
	type row = api.MoveRow
	t := table[row]{w, o.Moves, func(m row) []string { return []string{"workload", m.Workload} }}
	t = t.where(func(m row) bool { return m.Phase == migration.Copying })
	t.gauge("migration_rate_bytes_per_second", "What a move that copies sends over the wire.",
		func(m row) float64 { return m.Rate })
	t.gauge("migration_predicted_blackout_seconds", "Its pause if it cut over now; 0 until that is known.",
		func(m row) float64 { return m.Downtime.Predicted.Seconds() })
}

func writePlans(w *writer, plans []api.PlanRow) {
	type row = api.PlanRow
	t := table[row]{w, plans, func(p row) []string { return []string{"kind", string(p.Kind), "name", p.Name} }}
	t = t.where(func(p row) bool { return p.Ended.IsZero() })
	put := w.Gauge("plan_items", "Items of a plan or a maintenance that has not ended, by state.")
	for _, p := range t.rows {
		counts := []int{p.Items - p.Moving - p.Done - p.Failed, p.Moving, p.Done, p.Failed}
		for i, state := range []string{"waiting", "moving", "done", "failed"} {
			put(float64(counts[i]), append(t.labels(p), "state", state)...)
		}
	}
	t = t.where(func(p row) bool { return !p.Ends.IsZero() })
	t.gauge("plan_expected_end_timestamp_seconds", "When it is expected to end.",
		func(p row) float64 { return timestamp(p.Ends) })
}

// writeDrills writes the last drill with a verdict of each workload that is still protected.
func writeDrills(w *writer, s views.Snapshot) {
	wanted := map[string]bool{}
	for _, r := range s.Workloads {
		wanted[r.Name] = r.Every > 0
	}
	type row = api.DrillResult
	t := table[row]{w: w, labels: func(r row) []string { return []string{"workload", r.Workload} }}
	for _, d := range s.Drills {
		for _, r := range d.Results {
			if wanted[r.Workload] && (r.State == api.DrillPassed || r.State == api.DrillFailed) {
				wanted[r.Workload], r.Began = false, d.Began // a result that failed early has no time of its own
				t.rows = append(t.rows, r)
			}
		}
	}
	t.gauge("drill_passed", "Whether a protected service passed its last drill.",
		func(r row) float64 { return truth(r.State == api.DrillPassed) })
	t.gauge("drill_timestamp_seconds", "When that drill began.", func(r row) float64 { return timestamp(r.Began) })
	t = t.where(func(r row) bool { return r.State == api.DrillPassed })
	t.gauge("drill_recovery_seconds", "How long the restored service took to work in that drill.",
		func(r row) float64 { return max(r.Restored, r.Answered).Seconds() })
}
