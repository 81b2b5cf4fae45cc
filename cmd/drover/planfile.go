package main

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"drover/cmd/drover/internal/definition"
	"drover/configs"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/text"
	workerapi "drover/worker/api"
)

// maxPlan bounds a plan's file, in bytes: 10,000 moves with all options fit.
const maxPlan = 8 << 20

// planText returns the text of a file, or of standard input for "-". verb names the command whose help shows the format.
func (a *app) planText(file, verb string) ([]byte, error) {
	in := a.in
	if file != "-" {
		f, err := os.Open(file)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, errs.New(errs.NotFound, "there is no plan %s", file).WithNext("drover %s --help shows what one looks like", verb)
		}
		if err != nil {
			return nil, errs.New(errs.Failed, "read the plan: %w", err)
		}
		defer f.Close()
		in = f
	}
	content, err := io.ReadAll(io.LimitReader(in, maxPlan+1))
	switch {
	case err != nil:
		return nil, errs.New(errs.Failed, "read the plan %s: %w", file, err)
	case len(content) > maxPlan:
		return nil, errs.New(errs.Invalid, "plan %s is larger than %d bytes", file, maxPlan)
	}
	if decoded, ok := text.Decode(content); ok { // else the parser says what is wrong
		return []byte(decoded), nil
	}
	return content, nil
}

// planReader reads a plan of moves or a site's plan.
type planReader struct{ definition.YAMLReader }

// readPlan reads the text of file as a plan of migrations. The cluster checks what only it can know.
func readPlan(file string, text []byte) (api.PlanSpec, error) {
	var r planReader
	var s api.PlanSpec
	r.Synonyms = map[string]string{"deadline": "start_within"} // a move's options have no start_within
	r.Document(text, "a plan", definition.YAMLKeys{
		"name":         func(n *yaml.Node) { s.Name = r.Word(n) },
		"migrations":   func(n *yaml.Node) { s.Migrations = r.moves(n) },
		"parallel":     func(n *yaml.Node) { s.Parallel = r.Number(n) },
		"per_source":   func(n *yaml.Node) { s.PerSource = r.Number(n) },
		"per_target":   func(n *yaml.Node) { s.PerTarget = r.Number(n) },
		"by_links":     func(n *yaml.Node) { s.ByLinks = r.Flag(n) },
		"on_failure":   func(n *yaml.Node) { s.OnFailure = r.Keyword(n) },
		"split":        func(n *yaml.Node) { s.Split = r.Flag(n) },
		"start_at":     func(n *yaml.Node) { s.StartAt = r.moment(n) },
		"cron":         func(n *yaml.Node) { s.Cron = r.Word(n) },
		"start_within": func(n *yaml.Node) { s.Deadline = r.span(n) },
	})
	switch {
	case len(r.Problems) > 0:
	case len(s.Migrations) == 0:
		r.Problems = []string{"it has no moves"}
	case s.ByLinks && (s.Parallel != 0 || s.PerSource != 0 || s.PerTarget != 0):
		r.Problems = []string{"by_links excludes parallel, per_source and per_target"}
	}
	return s, r.Err("plan "+file, "apply")
}

func (r *planReader) moves(list *yaml.Node) (all []api.PlanItem) {
	for _, at := range r.List(list) {
		var m api.PlanItem
		before := len(r.Problems)
		r.Fields(at, "a move", definition.YAMLKeys{
			"workload": func(n *yaml.Node) { m.Workload = r.Word(n) },
			"to":       func(n *yaml.Node) { m.To = r.Word(n) },
			"options":  func(n *yaml.Node) { m.Options = r.options(n) },
		})
		if len(r.Problems) == before && (m.Workload == "" || m.To == "") {
			r.Fail(at, `a move lacks one of the keys "workload" and "to"`)
		}
		all = append(all, m)
	}
	return all
}

func (r *planReader) options(at *yaml.Node) (o workerapi.MoveOptions) {
	var fallback string
	before := len(r.Problems)
	r.Fields(at, "options", definition.YAMLKeys{
		"policy":             func(n *yaml.Node) { o.Policy = migration.Policy(r.Keyword(n)) },
		"mode":               func(n *yaml.Node) { o.Mode = migration.Mode(r.Keyword(n)) },
		"fallback":           func(n *yaml.Node) { fallback = r.Keyword(n) },
		"final_state":        func(n *yaml.Node) { o.FinalState = migration.FinalState(r.Keyword(n)) },
		"source_final_state": func(n *yaml.Node) { o.SourceFinalState = migration.FinalState(r.Keyword(n)) },
		"max_rounds":         func(n *yaml.Node) { o.MaxRounds = r.Number(n) },
		"downtime":           func(n *yaml.Node) { o.Downtime = r.span(n) },
		"strict":             func(n *yaml.Node) { o.DowntimeStrict = new(r.Flag(n)) },
		"patience":           func(n *yaml.Node) { o.Patience = new(r.span(n)) },
		"throttle":           func(n *yaml.Node) { o.Throttle = new(r.Number(n)) },
		"tracker":            func(n *yaml.Node) { o.Tracker = r.Keyword(n) },
		"compression":        func(n *yaml.Node) { o.Compression = r.Keyword(n) },
		"fill":               func(n *yaml.Node) { o.Fill = r.Keyword(n) },
		"bandwidth":          func(n *yaml.Node) { o.Bandwidth = r.bandwidth(n) },
		"reset_connections":  func(n *yaml.Node) { o.ResetConnections = r.Flag(n) },
		"probation":          func(n *yaml.Node) { o.Probation = r.span(n) },
		"deadline":           func(n *yaml.Node) { o.Deadline = r.span(n) },
		"freeze_deadline":    func(n *yaml.Node) { o.FreezeDeadline = r.span(n) },
	})
	var err error
	o.Mode, err = modeWith(o.Mode, fallback)
	r.Check(at, err)
	if len(r.Problems) == before {
		r.Check(at, o.Check())
	}
	return o
}

// span reads a duration. It refuses a bare 0, which would mean the default and not "at once".
func (r *planReader) span(n *yaml.Node) time.Duration {
	if r.Word(n) == "0" {
		r.Fail(n, "0 has no unit: leave it out for the default")
	}
	return r.Duration(n)
}

// moment reads a time, or a day alone. One without a zone is in UTC.
func (r *planReader) moment(n *yaml.Node) (at time.Time) {
	plain := yaml.Node{Kind: yaml.ScalarNode, Tag: "!!timestamp", Value: r.Word(n)}
	if plain.Decode(&at) == nil {
		return at
	}
	at, err := parseDate(plain.Value, time.UTC)
	r.Check(n, err)
	return at
}

func (r *planReader) bandwidth(n *yaml.Node) int64 {
	size, err := configs.ParseSize(r.Text(n))
	r.Check(n, err)
	return limitOf(size)
}

// word normalises a keyword: lower case, without surrounding space.
func word[T ~string](text T) T { return T(strings.ToLower(strings.TrimSpace(string(text)))) }
