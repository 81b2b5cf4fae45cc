package main

import (
	"fmt"
	"io"
	"time"

	"drover/internal/reason"
)

// doneView confirms an action on an object.
type doneView struct {
	Done string `json:"done"`
	Name string `json:"name"`
}

func (v doneView) text(w io.Writer) { fmt.Fprintf(w, "%s %s\n", v.Done, v.Name) }

// none prints the message for an empty list.
func none(w io.Writer, what, next string) {
	fmt.Fprintf(w, "no %s; %s\n", what, next)
}

// because writes the reasons for an object's state, each followed by its advice.
func because(w io.Writer, reasons []reason.Reason) {
	for _, r := range reasons {
		name := "reason"
		switch {
		case r.Waits():
			name = "waits"
		case r.Code == reason.WorkloadTrouble:
			name = "trouble"
		}
		fact(w, name, reasonText(r))
		fact(w, "next", r.Command)
	}
}

// reasonText returns a reason with its times, as far as they are known: "since 12:04:11 (2 min), until 12:05:00: it is
// being copied".
func reasonText(r reason.Reason) string {
	times := ""
	if !r.Since.IsZero() {
		times = fmt.Sprintf("since %s (%s)", clock(r.Since), roughly(time.Since(r.Since)))
	}
	if !r.Until.IsZero() {
		if times != "" {
			times += ", "
		}
		end := clock(r.Until)
		if r.Code == reason.WaitsToStart || time.Until(r.Until) > time.Hour {
			end = dayAndZone(r.Until)
		}
		times += "until " + end
	}
	if times != "" {
		times += ": "
	}
	return times + r.Text
}
