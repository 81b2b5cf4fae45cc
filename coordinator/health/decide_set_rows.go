package health

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

// mixed is the state of a set of which only some members run.
const mixed workload.State = "mixed"

// joinRows returns rows in which those with one key, unless that is "", are joined in the place of the first.
func joinRows[T any](rows []T, key func(*T) string, join func([]T) T) []T {
	groups := map[string][]T{}
	for i := range rows {
		if k := key(&rows[i]); k != "" {
			groups[k] = append(groups[k], rows[i])
		}
	}
	if len(groups) == 0 {
		return rows
	}
	out := make([]T, 0, len(rows))
	for i := range rows {
		if k := key(&rows[i]); k == "" || len(groups[k]) == 1 {
			out = append(out, rows[i])
		} else if len(groups[k]) > 1 {
			out = append(out, join(groups[k]))
			delete(groups, k)
		}
	}
	return out
}

// addSets makes the lists for api.OverviewQuery.Sets.
func (f *Fleet) addSets(s *record.State) {
	f.setWorkloads = joinRows(f.workloads, func(w *api.WorkloadRow) string {
		if w.Set == "" {
			return ""
		}
		return w.Host + "/" + w.Set
	}, f.setRow)
	f.setMoves = joinRows(f.moves, func(row *api.MoveRow) string {
		m := s.Migrations[row.ID]
		if len(m.With) == 0 {
			return ""
		}
		return string(min(m.ID, slices.Min(m.With))) + "/" + string(m.Verdict())
	}, func(all []api.MoveRow) api.MoveRow { return all[0].Join(all[1:]...) })
}

// setRow sums up the members on one host, which come worst first. The set has a restore point only if all have one.
func (f *Fleet) setRow(members []api.WorkloadRow) api.WorkloadRow {
	sum := api.WorkloadRow{Name: members[0].Set, Set: members[0].Set, Host: members[0].Host}
	for _, m := range members {
		sum.Members = append(sum.Members, m.Name)
	}
	slices.Sort(sum.Members)
	if meant := slices.DeleteFunc(slices.Clone(members), func(m api.WorkloadRow) bool { return f.spent[m.Name] }); len(meant) > 0 {
		members = meant
	}
	sum.State, sum.End, sum.Every, sum.Point = members[0].State, members[0].End, members[0].Every, members[0].Point
	for _, m := range members {
		sum.Memory, sum.CPU, sum.Restarts = sum.Memory+m.Memory, sum.CPU+m.CPU, sum.Restarts+m.Restarts
		sum.Migration, sum.Stale, sum.Every = cmp.Or(sum.Migration, m.Migration), sum.Stale || m.Stale, min(sum.Every, m.Every)
		sum.Point = slices.MinFunc([]time.Time{sum.Point, m.Point}, time.Time.Compare)
		if m.State != sum.State {
			sum.State, sum.End = mixed, nil
		}
		for _, r := range m.Reasons {
			if !strings.Contains(r.Text, m.Name) && !ofHost(r) {
				r.Text = m.Name + ": " + r.Text
			}
			if reason.Find(sum.Reasons, r.Code).Code == "" {
				sum.Reasons = append(sum.Reasons, r)
			}
		}
	}
	if sum.State == mixed && sum.Migration != "" {
		sum.State = workload.Migrating
	}
	return sum
}

// addWarnings notes the doctor's warnings at the move that brought each workload to its host.
func (f *Fleet) addWarnings(s *record.State) {
	f.warnings = map[string][]api.Warning{}
	for _, row := range f.moves { // the newest first
		w, m := s.Workloads[row.Workload], s.Migrations[row.ID]
		if _, seen := f.warnings[row.Workload]; seen || row.Phase != migration.Done {
			continue
		}
		f.warnings[row.Workload] = slices.DeleteFunc(api.WarningsOf(m.Workload, m.Findings), func(one api.Warning) bool {
			isRepeated := slices.ContainsFunc(m.With, func(id migration.ID) bool { return one.Repeats(s.Migrations[id].Workload) })
			return isRepeated || w.Owner != m.Target || row.Began.Before(w.Created)
		})
	}
}

// isAbout reports whether a workload is the subject, or a member of it. The zero subject is about everything.
func isAbout(s api.Subject, name, set string) bool {
	return s.Name == "" || s == api.Subject{Kind: api.KindWorkload, Name: name} || s == api.Subject{Kind: api.KindSet, Name: set}
}

func (f *Fleet) details(about api.Subject) *api.Details {
	d := &api.Details{}
	add := func(p api.Problem) {
		isListed := slices.ContainsFunc(d.Problems, func(o api.Problem) bool {
			return o.Code == p.Code && (o.Text == p.Text || o.Set != "" && o.Subject == p.Subject)
		})
		if !isListed {
			d.Problems = append(d.Problems, p)
		}
	}
	d.Members, _ = page(f.workloads, 0, api.DefaultRows, func(w *api.WorkloadRow) bool { return isAbout(about, w.Name, w.Set) })
	slices.SortFunc(d.Members, func(a, b api.WorkloadRow) int { return cmp.Compare(a.Name, b.Name) })
	for _, w := range d.Members {
		for _, p := range f.Problems {
			if p.Subject == w.Subject() {
				add(p)
			}
		}
		for _, r := range w.Reasons {
			if !f.spent[w.Name] {
				add(api.Problem{Subject: w.Subject(), Severity: SeverityOf(r, f.Time), Reason: r})
			}
		}
		for _, one := range f.warnings[w.Name] {
			if !slices.ContainsFunc(d.Warnings, func(o api.Warning) bool { return o.Finding == one.Finding }) {
				d.Warnings = append(d.Warnings, one)
			}
		}
	}
	if len(d.Members) > 1 {
		d.Problems = api.Check{Problems: d.Problems}.Faults()
	}
	slices.SortStableFunc(d.Problems, func(a, b api.Problem) int { return b.Severity.Rank() - a.Severity.Rank() })
	return d
}
