package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"drover/configs"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/textfile"
	workerapi "drover/worker/api"
)

// maxPlan bounds a plan's file, in bytes: 10,000 moves with all options fit.
const maxPlan = 8 << 20

// planFile is a plan as people write it.
type planFile struct {
	Name        string     `yaml:"name"`
	Migrations  []planMove `yaml:"migrations"`
	Parallel    planCount  `yaml:"parallel"`
	PerSource   planCount  `yaml:"per_source"`
	PerTarget   planCount  `yaml:"per_target"`
	ByLinks     bool       `yaml:"by_links"`
	OnFailure   string     `yaml:"on_failure"`
	Split       bool       `yaml:"split"`
	StartAt     planTime   `yaml:"start_at"`
	Cron        string     `yaml:"cron"`
	StartWithin planSpan   `yaml:"start_within"`
	Deadline    planSpan   `yaml:"deadline"` // the older name of start_within
}

type planMove struct {
	Workload string      `yaml:"workload"`
	To       string      `yaml:"to"`
	Options  planOptions `yaml:"options"`
}

type planOptions struct {
	Policy           migration.Policy     `yaml:"policy"`
	Mode             migration.Mode       `yaml:"mode"`
	Fallback         string               `yaml:"fallback"`
	FinalState       migration.FinalState `yaml:"final_state"`
	SourceFinalState migration.FinalState `yaml:"source_final_state"`
	MaxRounds        planCount            `yaml:"max_rounds"`
	Downtime         *planSpan            `yaml:"downtime"`
	Strict           *bool                `yaml:"strict"`
	Patience         *planSpan            `yaml:"patience"`
	Throttle         *planCount           `yaml:"throttle"`
	Tracker          string               `yaml:"tracker"`
	Compression      string               `yaml:"compression"`
	Fill             string               `yaml:"fill"`
	Bandwidth        *planSize            `yaml:"bandwidth"`
	ResetConnections bool                 `yaml:"reset_connections"`
	Probation        *planSpan            `yaml:"probation"`
	Deadline         *planSpan            `yaml:"deadline"`
	FreezeDeadline   *planSpan            `yaml:"freeze_deadline"`
}

// planSize, planSpan, planTime and planCount parse sizes, durations, times and numbers like the configuration and the
// flags. A time without a zone is in UTC.
type (
	planSize  configs.Size
	planSpan  time.Duration
	planTime  time.Time
	planCount int
)

func (c *planCount) UnmarshalYAML(n *yaml.Node) error {
	var exact float64
	if n.Decode((*int)(c)) == nil && n.Decode(&exact) == nil && exact == float64(*c) { // also 0x10, 1_000 and 2.0
		return nil
	}
	count, err := strconv.Atoi(strings.TrimSpace(n.Value))
	if err != nil {
		return errs.New(errs.Invalid, "%q is not a whole number", n.Value)
	}
	*c = planCount(count)
	return nil
}

func (s *planSpan) UnmarshalYAML(n *yaml.Node) error {
	d, err := configs.ParseDuration(n.Value)
	if strings.TrimSpace(n.Value) == "0" {
		err = errs.New(errs.Invalid, "0 has no unit: leave it out for the default")
	}
	*s = planSpan(d)
	return err
}

func (t *planTime) UnmarshalYAML(n *yaml.Node) error {
	if n.Decode((*time.Time)(t)) == nil { // a day alone, too
		return nil
	}
	at, err := parseDate(n.Value, time.UTC)
	*t = planTime(at)
	return err
}

func (s *planSize) UnmarshalYAML(n *yaml.Node) error {
	size, err := configs.ParseSize(n.Value)
	*s = planSize(size)
	return err
}

// readPlan reads the text of file as a plan of migrations.
func (a *app) readPlan(file string, text []byte) (api.PlanSpec, error) {
	var p planFile
	if err := a.decodePlanText(file, "apply", text, &p); err != nil {
		return api.PlanSpec{}, err
	}
	return p.spec(file)
}

// decodePlan strictly decodes a plan file, or standard input for "-". verb names the command whose help shows the
// format.
func (a *app) decodePlan(file, verb string, into any) error {
	text, err := a.planText(file, verb)
	if err != nil {
		return err
	}
	return a.decodePlanText(file, verb, text, into)
}

func (a *app) decodePlanText(file, verb string, text []byte, into any) error {
	doc, err := parsePlan(text)
	if err != nil {
		return badPlan(file, verb, text, err)
	}
	if found := octals(doc); len(found) > 0 {
		a.Say("warning: plan %s: a leading 0 makes a number octal: %s", file, errs.List(found))
	}
	dec := yaml.NewDecoder(bytes.NewReader(text))
	dec.KnownFields(true)
	if err := dec.Decode(into); err != nil {
		return badPlan(file, verb, text, err)
	}
	return nil
}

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
	text, err := io.ReadAll(io.LimitReader(in, maxPlan+1))
	switch {
	case err != nil:
		return nil, errs.New(errs.Failed, "read the plan %s: %w", file, err)
	case len(text) > maxPlan:
		return nil, errs.New(errs.Invalid, "plan %s is larger than %d bytes", file, maxPlan)
	}
	if decoded, ok := textfile.Decode(text); ok { // else the parser says what is wrong
		return []byte(decoded), nil
	}
	return text, nil
}

var unknownKey = regexp.MustCompile(`field (.+?) not found in type [\w.]+`)

// badPlan rewords a decoding error in terms of the file, on one line.
func badPlan(file, verb string, content []byte, err error) error {
	if errors.Is(err, io.EOF) {
		return errs.New(errs.Invalid, "plan %s is empty", file).WithNext("drover %s --help shows what one looks like", verb)
	}
	text := configs.WhyNotYAML(content, err)
	if many, ok := errors.AsType[*yaml.LoadErrors](err); ok {
		var all []string
		for _, e := range many.Errors {
			all = append(all, fmt.Sprintf("line %d: %s", e.Mark.Line, e.Message))
		}
		text = errs.List(all)
	}
	text = unknownKey.ReplaceAllString(text, "there is no key $1")
	for from, to := range map[string]string{
		"into main.planFile": "as a plan", "into []main.planMove": "as a list of moves", "into main.planMove": "as a move",
		"into main.siteFile": "as a plan", "into []main.siteGroup": "as a list of groups", "into main.siteGroup": "as a group",
		"into []main.siteMember": "as a list of services", "into main.siteProbes": "as a service", "into string": "as text",
		"into main.planOptions": "as options", "into time.Duration": "as a duration such as 5m", "into int": "as a number", "into time.Time": "as a time",
		"cannot construct !!": "cannot read a ", "into bool": "as true or false",
	} {
		text = strings.ReplaceAll(text, from, to)
	}
	return errs.New(errs.Invalid, "plan %s: %s", file, text).
		WithNext("drover %s --help shows what a plan looks like", verb)
}

// spec converts the file to the cluster's form. The cluster checks what only it can know.
func (p planFile) spec(file string) (api.PlanSpec, error) {
	s := api.PlanSpec{
		Name: p.Name, Parallel: int(p.Parallel), PerSource: int(p.PerSource), PerTarget: int(p.PerTarget), OnFailure: word(p.OnFailure),
		StartAt: time.Time(p.StartAt), Cron: p.Cron, Deadline: time.Duration(cmp.Or(p.StartWithin, p.Deadline)), ByLinks: p.ByLinks, Split: p.Split,
	}
	if p.ByLinks && (p.Parallel != 0 || p.PerSource != 0 || p.PerTarget != 0) {
		return s, errs.New(errs.Invalid, "plan %s: by_links excludes parallel, per_source and per_target", file)
	}
	if p.StartWithin != 0 && p.Deadline != 0 {
		return s, errs.New(errs.Invalid, "plan %s: deadline is the older name of start_within: give one", file)
	}
	if len(p.Migrations) == 0 {
		return s, errs.New(errs.Invalid, "plan %s has no moves", file).WithNext("drover apply --help shows what one looks like")
	}
	for i, m := range p.Migrations {
		if m.Workload == "" || m.To == "" {
			return s, errs.New(errs.Invalid, "plan %s: move %d lacks one of the keys \"workload\" and \"to\"", file, i+1)
		}
		var contradicts error
		m.Options.Mode, contradicts = modeWith(m.Options.Mode, m.Options.Fallback)
		if err := cmp.Or(contradicts, m.Options.check()); err != nil {
			return s, errs.New(errs.Invalid, "plan %s: move %d, %s: %w", file, i+1, m.Workload, err).WithNext("%s", errs.NextOf(err))
		}
		s.Migrations = append(s.Migrations, api.PlanItem{Workload: m.Workload, To: m.To, Options: m.Options.options()})
	}
	return s, nil
}

// word normalises a keyword: lower case, without surrounding space.
func word[T ~string](text T) T { return T(strings.ToLower(strings.TrimSpace(string(text)))) }

// check refuses invalid options. A duration of zero means the default.
func (o planOptions) check() error { return o.options().Check() }

func (o planOptions) options() workerapi.MoveOptions {
	span := func(d *planSpan) time.Duration {
		if d == nil {
			return 0
		}
		return time.Duration(*d)
	}
	out := workerapi.MoveOptions{
		Policy: word(o.Policy), FinalState: word(o.FinalState), SourceFinalState: word(o.SourceFinalState), MaxRounds: int(o.MaxRounds),
		Downtime: span(o.Downtime), DowntimeStrict: o.Strict, Patience: (*time.Duration)(o.Patience), Throttle: (*int)(o.Throttle),
		Tracker: word(o.Tracker), Compression: word(o.Compression), Fill: word(o.Fill), Mode: word(o.Mode),
		Probation: span(o.Probation), Deadline: span(o.Deadline), FreezeDeadline: span(o.FreezeDeadline), ResetConnections: o.ResetConnections,
	}
	if o.Bandwidth != nil {
		out.Bandwidth = limitOf(configs.Size(*o.Bandwidth))
	}
	return out
}
