package web

import (
	"fmt"
	"html/template"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/health"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/reason"
)

// none stands for a value that is not known.
const none = "–"

func templateFuncs() template.FuncMap {
	return template.FuncMap{
		"size": size, "count": count, "span": span, "between": between, "clock": clock, "word": word, "tone": tone,
		"who": who, "brief": brief, "hostState": hostState, "pageOf": pageOf, "menu": menu, "join": strings.Join,
		"next": errs.NextOf, "pauses": pauses, "planSegments": planSegments, "memorySegments": memorySegments,
		"reasonTone": reasonTone, "commandLine": commandLine, "isCommand": isCommand,
		"segment": url.PathEscape, "plural": plural, "prose": prose, "operationTitle": operationTitle, "subjectText": subjectText,
		"rate": func(bytes float64) string { return size(int64(bytes)) + "/s" },
	}
}

// size writes bytes in decimal units, as the command line does.
func size(bytes int64) string {
	if bytes == 0 {
		return none
	}
	v, units := float64(bytes), []string{"B", "kB", "MB", "GB", "TB", "PB", "EB"}
	for v >= 999.5 {
		v, units = v/1000, units[1:]
	}
	return fmt.Sprintf("%.3g %s", v, units[0])
}

func count(n int) string {
	s := strconv.Itoa(n)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return count(n) + " " + noun + "s"
}

func span(d time.Duration) string {
	switch {
	case d <= 0:
		return none
	case d < time.Millisecond:
		return "<1 ms"
	case d < time.Second:
		return fmt.Sprintf("%d ms", d.Round(time.Millisecond).Milliseconds())
	case d < time.Minute:
		return fmt.Sprintf("%.3g s", d.Seconds())
	case d < time.Hour:
		return strings.TrimSuffix(fmt.Sprintf("%d min %d s", d/time.Minute, d%time.Minute/time.Second), " 0 s")
	case d < 48*time.Hour:
		return strings.TrimSuffix(fmt.Sprintf("%d h %d min", d/time.Hour, d%time.Hour/time.Minute), " 0 min")
	}
	return fmt.Sprintf("%d days", d/(24*time.Hour))
}

// between writes the time from one instant to another, in whole seconds.
func between(from, to time.Time) string {
	switch {
	case from.IsZero() || to.IsZero():
		return none
	case to.Sub(from) < time.Second:
		return "<1 s"
	}
	return span(to.Sub(from).Round(time.Second))
}

// clock writes an instant in this machine's zone, with its date unless that is today's.
func clock(t time.Time) string {
	if t.IsZero() {
		return none
	}
	return strings.TrimPrefix(t.Local().Format(time.DateTime), time.Now().Format(time.DateOnly)+" ")
}

// word writes a state or a phase in lower case.
func word(state any) string { return strings.ReplaceAll(strings.ToLower(fmt.Sprint(state)), "_", " ") }

// tone returns the class that colours a state. The state's word always stands beside the colour.
func tone(state any) string {
	if state == api.PlanRunning || state == api.DrillRunning || state == api.StepRunning || state == api.OperationRunning {
		return "busy"
	}
	switch word(state) {
	case "ok", "up", "running", "done", "moved", "passed", "go", "go-with-flag":
		return "ok"
	case "error", "silent", "lost", "failed", "rolled back", "aborted", "reclaimed", "no-go":
		return "bad"
	case "warning", "cordoned", "paused", "skipped", "interrupted", "moved-back", "frozen", "staged", "held", "committed", "restarting", "mixed":
		return "warn"
	case "exited", "stopped", "fenced", "waiting", "scheduled", "cancelled", "muted":
		return "idle"
	}
	return "busy"
}

// reasonTone colours a reason as drover health would rate it.
func reasonTone(r reason.Reason) string {
	if s := health.SeverityOf(r, time.Now()); s != api.HealthOK {
		return tone(s)
	}
	return "busy"
}

func hostState(h api.HostRow) string {
	if h.State == "up" && h.Cordoned {
		return "cordoned"
	}
	return h.State
}

// who writes a principal for people: an operator by name, anything else with its kind.
func who(by string) string {
	if p, err := pki.ParsePrincipal(by); err == nil && p.Role == pki.RoleOperator {
		return p.Name
	}
	return strings.ReplaceAll(by, ":", " ")
}

// brief shortens a sentence for a row of a list. The row's own page has all of it.
func brief(s string) string {
	const most = 140
	if r := []rune(s); len(r) > most {
		return string(r[:most]) + "…"
	}
	return s
}

var quoted = regexp.MustCompile("`([^`]+)`")

// prose escapes a message, and sets what it has between backticks as code.
func prose(text string) template.HTML {
	return template.HTML(quoted.ReplaceAllString(template.HTMLEscapeString(text), "<code>$1</code>")) //nolint:gosec // it is escaped
}

// subjectText names what an operation acts on.
func subjectText(s api.Subject) string {
	if s.Kind == api.KindSet || s.Kind == api.KindHost {
		return string(s.Kind) + " " + s.Name
	}
	return s.Name
}

func operationTitle(o api.Operation) string {
	verb := string(o.Verb)
	initial := min(1, len(verb))
	return strings.ToUpper(verb[:initial]) + verb[initial:] + " " + subjectText(o.On)
}

// isCommand tells advice that can be pasted from advice in words.
func isCommand(advice string) bool {
	return strings.HasPrefix(advice, "drover ") && !slices.ContainsFunc([]string{"; ", ", ", " says ", " has ", " shows ", " lists ", " the ", "`"},
		func(prose string) bool { return strings.Contains(advice, prose) })
}

// commandLine writes arguments as a shell would read them.
func commandLine(argv []string) string {
	words := make([]string, len(argv))
	for i, arg := range argv {
		if words[i] = arg; arg == "" || strings.ContainsAny(arg, " \t\n\"'`\\$&|;<>()[]{}*?~#!") {
			words[i] = "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
		}
	}
	return strings.Join(words, " ")
}

// pageOf returns the page about a subject, or "" if there is none.
func pageOf(s api.Subject) string {
	switch s.Kind {
	case api.KindHost, api.KindWorkload, api.KindMigration, api.KindPlan, api.KindMaintenance, api.KindSet, kindOperation:
		return string(s.Kind) + "/" + url.PathEscape(s.Name)
	}
	return ""
}
