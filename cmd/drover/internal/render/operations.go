package render

import (
	"fmt"
	"io"
	"strings"

	"drover/coordinator/api"
	"drover/internal/model/reason"
)

type (
	// Operations is a list of operations.
	Operations []api.Operation
	// Operation is one operation in full.
	Operation api.Operation
)

// WriteText implements View.
func (v Operations) WriteText(w io.Writer) {
	var rows [][]string
	for _, o := range v {
		one := Operation(o)
		rows = append(rows, []string{o.ID, string(o.Verb), one.subject(), string(o.State), Clock(o.Began), one.took(), OrDash(o.By)})
	}
	if len(rows) == 0 {
		None(w, "operations", "drover list operations --help says what makes one")
		return
	}
	Table(w, "ID DOES WHAT STATE BEGAN TOOK BY", rows)
}

func (v Operation) subject() string { return strings.TrimSpace(v.On.Kind.Word() + " " + v.On.Name) }

func (v Operation) took() string {
	if v.Ended.IsZero() {
		return "-"
	}
	return Span(v.Ended.Sub(v.Began))
}

// WriteText implements View.
func (v Operation) WriteText(w io.Writer) {
	Fact(w, "operation", v.ID)
	Fact(w, "does", string(v.Verb)+" "+v.subject())
	state := string(v.State)
	if v.CancelledBy != "" {
		state += "; " + v.CancelledBy + " has asked to cancel it"
	}
	Fact(w, "state", state)
	Fact(w, "began", Clock(v.Began)+" by "+OrDash(v.By))
	Fact(w, "took", v.took())
	if v.Continued > 0 {
		Fact(w, "leaders", fmt.Sprint(v.Continued+1))
	}
	for _, r := range v.Reports {
		if r.Name == "" && !r.Passing {
			fmt.Fprintln(w, OneLine(r.Text()))
		}
	}
	for _, r := range api.Operation(v).Results() {
		IndentedReason(w, "", reason.Reason{Text: OneLine(r.Text()), Command: nextOf(r.Failure)})
	}
	if v.Failure != nil {
		Because(w, []reason.Reason{{Text: OneLine(v.Failure.Error), Command: v.Failure.Next}})
	}
}

func nextOf(f *api.Failure) string {
	if f == nil {
		return ""
	}
	return f.Next
}
