// Package reason describes why something waits or was refused. The code that makes the decision creates one Reason, and
// all views display it without deciding again. codes.go lists the codes and their meanings.
package reason

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Reason says why something waits, or why it is not done.
type Reason struct {
	Code    string    `json:"code"`              // for programs: one of Codes
	Text    string    `json:"text"`              // for people: what is wrong, and on what
	Since   time.Time `json:"since,omitzero"`    // when it began; zero if that is not known
	Until   time.Time `json:"until,omitzero"`    // when it ends by itself, one way or another; zero if that is not known
	Command string    `json:"command,omitempty"` // what helps: a command, or what to do with the command for it
}

// New returns a reason with a code and a text.
func New(code, format string, args ...any) Reason {
	return Reason{Code: code, Text: fmt.Sprintf(format, args...)}
}

// WithCommand adds the command that fixes the problem.
func (r Reason) WithCommand(format string, args ...any) Reason {
	r.Command = fmt.Sprintf(format, args...)
	return r
}

// Waits reports whether the reason describes a wait that ends without intervention.
func (r Reason) Waits() bool { return strings.HasPrefix(r.Code, waits) }

// Find returns the first reason with that code, or the zero Reason.
func Find(all []Reason, code string) Reason {
	if i := slices.IndexFunc(all, func(r Reason) bool { return r.Code == code }); i >= 0 {
		return all[i]
	}
	return Reason{}
}
