package protection

import (
	"cmp"
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

// together returns the workloads whose restore points are taken at one instant with w's now, and says of each other one
// that should be among them why it is not.
func (v View) together(w record.Workload) (with, not []string) {
	if w.Protection == nil {
		return nil, nil
	}
	for _, name := range w.Protection.With {
		switch why := v.apart(w, v.Workloads[name]); why {
		case "":
			with = append(with, name)
		case "is " + string(record.Exited):
			if v.Workloads[name].Project() == "" { // else the running members carry it
				not = append(not, name+" "+why)
			}
		default:
			not = append(not, name+" "+why)
		}
	}
	return with, not
}

// apart says why the restore points of two workloads cannot be of one instant, "" if they can.
func (v View) apart(w, other record.Workload) string {
	switch {
	case other.Name == "" || other.Protection == nil:
		return "is not protected"
	case other.Life != record.Started:
		return "is " + string(other.Life)
	case other.Migration != "":
		return "is being moved"
	case other.Owner != w.Owner:
		return "runs on " + other.Owner
	case v.Status[other.Name].State == workload.Stopped:
		return "is stopped"
	}
	if hosts, _ := v.PointHosts(other); len(hosts) == 0 {
		return "has no host that keeps its points"
	}
	return ""
}

// Apart returns a reason for each workload whose points should be taken together with those of others but are not.
func (v View) Apart() map[string]reason.Reason {
	all := map[string]reason.Reason{}
	for name, w := range v.Workloads {
		_, not := v.together(w)
		if w.Life != record.Started || w.Migration != "" || len(not) == 0 {
			continue
		}
		if hosts, _ := v.PointHosts(w); len(hosts) == 0 { // it gets no points at all, and has a reason for that
			continue
		}
		why := reason.New(reason.PointsApart, "restore points of %s are not of one instant with those of %s: %s", name,
			strings.Join(w.Protection.With, ", "), strings.Join(not, "; "))
		for _, other := range w.Protection.With {
			why.Command = cmp.Or(why.Command, v.rejoin(w, v.Workloads[other]))
		}
		all[name] = why
	}
	return all
}

// rejoin returns the advice that lets the points of other be taken with those of w again, or "".
func (v View) rejoin(w, other record.Workload) string {
	switch {
	case other.Life == record.Exited && other.Project() == "":
		return "if it should run: drover start " + other.Name
	case other.Life != record.Started || other.Migration != "":
		return ""
	case other.Owner != w.Owner:
		return "drover migrate " + other.Name + " --to " + w.Owner
	case v.Status[other.Name].State == workload.Stopped:
		return "if it should run: drover continue " + other.Name
	}
	return ""
}

// OneInstant drops the points that should share their instant with other workloads but do not, unless none would
// remain. others and workloads hold those workloads' points and records.
func OneInstant(points, others []api.Point, workloads map[string]record.Workload) []api.Point {
	shared := slices.DeleteFunc(slices.Clone(points), func(p api.Point) bool {
		return p.Apart && slices.ContainsFunc(p.With, func(name string) bool {
			r := workloads[name].Recovery.Stands()
			recovered := r != nil && r.Point.Equal(p.Time)
			return !recovered && !slices.ContainsFunc(others, func(q api.Point) bool {
				return q.Workload == name && q.Time.Equal(p.Time)
			})
		})
	})
	if len(shared) == 0 {
		return points
	}
	return shared
}
