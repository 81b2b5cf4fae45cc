package render

import (
	"fmt"
	"io"
	"strings"

	"drover/cmd/drover/internal/definition"
)

// Outcome is the result of applying one definition, or of an update.
type Outcome definition.Outcome

// WriteText implements View.
func (v Outcome) WriteText(w io.Writer) {
	fmt.Fprintf(w, "%s %s: %s\n", KindWord(v.Kind), v.Name, v.result())
	for _, c := range v.Changes {
		sign, values := "~", c.From+" → "+c.To
		switch c.Kind {
		case definition.Added:
			sign, values = "+", c.To
		case definition.Removed:
			sign, values = "-", c.From
		}
		if c.From+c.To == "" {
			fmt.Fprintf(w, "  %s %s\n", sign, c.Key)
		} else {
			fmt.Fprintf(w, "  %s %s: %s\n", sign, c.Key, values)
		}
	}
	for _, note := range v.Notes {
		fmt.Fprintf(w, "  note: %s\n", note)
	}
	if v.Next != "" {
		fmt.Fprintf(w, "  → %s\n", OneLine(v.Next))
	}
}

func (v Outcome) result() string {
	text := v.Result
	switch {
	case v.Result == definition.Failed && v.DryRun:
		return "would fail: " + OneLine(v.Error)
	case v.Result == definition.Failed:
		return "failed: " + OneLine(v.Error)
	case v.Result == definition.Unchanged:
		return text
	case v.Result == definition.Created && v.Host != "":
		text += " on " + v.Host
	case v.Restarted:
		text += " and restarted"
	case v.Result == definition.Updated && v.Kind == "workload":
		text += " without a restart"
	}
	if v.DryRun {
		return "would be " + text
	}
	return text
}

// Tally counts the outcomes of a file by their result.
type Tally struct {
	Results map[string]int
	DryRun  bool
}

// WriteText implements View.
func (v Tally) WriteText(w io.Writer) {
	var parts []string
	for _, result := range []string{definition.Created, definition.Updated, definition.Unchanged, definition.Skipped, definition.Failed} {
		if n := v.Results[result]; n > 0 {
			parts = append(parts, fmt.Sprint(n, " ", result))
		}
	}
	switch line := strings.Join(parts, ", "); {
	case line == "":
		fmt.Fprintln(w, "the file defines nothing")
	case v.DryRun:
		fmt.Fprintf(w, "dry run: %s; nothing was changed\n", line)
	default:
		fmt.Fprintln(w, line)
	}
}
