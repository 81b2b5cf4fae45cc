package main

import (
	"cmp"
	_ "embed"
	"html/template"
	"io"
	"time"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/views/web"
)

//go:embed drills.html
var drillPageText string

var drillPageFuncs = template.FuncMap{
	"at":    func(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 UTC") },
	"span":  func(d time.Duration) string { return render.OrDash(positive(d)) },
	"style": web.Style,
	"tone": func(s api.DrillState) string {
		return cmp.Or(map[api.DrillState]string{api.DrillPassed: "ok", api.DrillFailed: "bad"}[s], "warn")
	},
	"probe":   api.ProbesText,
	"outcome": func(d api.Drill) string { return render.Drill(d).Outcome() },
	"asker":   render.Asker,
	"late":    render.LateText,
	"whole":   func(d api.Drill) string { return render.Drill(d).Whole() },
}

// positive formats a duration, or returns "" if there was none.
func positive(d time.Duration) string {
	if d <= 0 {
		return ""
	}
	return render.Span(d)
}

// writeDrillPage writes drills as a self-contained HTML page. of names the selected workload or drill, or is "" for
// all.
func writeDrillPage(w io.Writer, cluster, of string, drills []api.Drill) error {
	err := template.Must(template.New("drills").Funcs(drillPageFuncs).Parse(drillPageText)).Execute(w, struct {
		Cluster, Of string
		Written     time.Time
		Drills      []api.Drill
		Summary     render.DrillSummary
		One         bool
	}{cluster, of, time.Now(), drills, render.Summarize(drills...), len(drills) == 1 && drills[0].ID == of})
	if err != nil {
		return errs.New(errs.Failed, "write the page: %w", err)
	}
	return nil
}
