// Package errs holds drover's error type: every error a person sees says what failed, on which thing, why, and what to do next.
package errs

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
)

// Kind says what sort of failure an error is. Kinds map to exit codes and HTTP status codes; a kind's number is its exit
// code and never changes.
type Kind int

const (
	Failed      Kind = 1 // the operation was tried and did not work; anything unclassified
	Invalid     Kind = 2 // the request makes no sense: bad flag, bad name, impossible value
	NotFound    Kind = 3 // a named workload, host, migration, plan or file does not exist
	Conflict    Kind = 4 // the state forbids it now: already migrating, older epoch, name taken
	Refused     Kind = 5 // a check said no: doctor's NO-GO, not enough memory, policy
	Unavailable Kind = 6 // a host, leader or majority cannot be reached
	Timeout     Kind = 7 // a deadline passed
	Aborted     Kind = 8 // a migration was tried and rolled back; the source runs on
	Forbidden   Kind = 9 // the caller's key or role may not do this
)

var kinds = map[Kind]struct {
	name   string
	status int
}{
	Failed:      {"failed", http.StatusInternalServerError},
	Invalid:     {"invalid", http.StatusBadRequest},
	NotFound:    {"not-found", http.StatusNotFound},
	Conflict:    {"conflict", http.StatusConflict},
	Refused:     {"refused", http.StatusUnprocessableEntity},
	Unavailable: {"unavailable", http.StatusServiceUnavailable},
	Timeout:     {"timeout", http.StatusGatewayTimeout},
	Aborted:     {"aborted", http.StatusFailedDependency},
	Forbidden:   {"forbidden", http.StatusForbidden},
}

// String returns the kind's JSON name.
func (k Kind) String() string {
	if d, ok := kinds[k]; ok {
		return d.name
	}
	return kinds[Failed].name
}

// ExitCode returns the code a command exits with for an error of this kind.
func (k Kind) ExitCode() int {
	if _, ok := kinds[k]; ok {
		return int(k)
	}
	return int(Failed)
}

// HTTPStatus returns the status an API answers with.
func (k Kind) HTTPStatus() int {
	if d, ok := kinds[k]; ok {
		return d.status
	}
	return kinds[Failed].status
}

// KindNamed returns the kind with that JSON name, Failed if there is none.
func KindNamed(name string) Kind {
	for k, d := range kinds {
		if d.name == name {
			return k
		}
	}
	return Failed
}

// Error is a failure of one kind with an optional next step for the person who reads it.
type Error struct {
	Kind Kind
	Msg  string // what failed and why, names included; no trailing full stop
	Next string // what to do about it, "" if there is nothing to say
	Err  error  // the cause, if Msg does not already contain it
	// Causes are for programs, which never decide by Msg or Next. CausesOf also returns those of Err.
	Causes []Cause
}

func (e *Error) Error() string {
	if e.Err == nil {
		return e.Msg
	}
	cause := e.Err.Error()
	if cause == "" || e.Msg == "" {
		return e.Msg + cause
	}
	return e.Msg + ": " + cause
}

func (e *Error) Unwrap() error { return e.Err }

// New returns an error of kind k. It formats like fmt.Errorf, including one or more %w.
func New(k Kind, format string, args ...any) *Error {
	w := fmt.Errorf(format, args...)
	e := &Error{Kind: k, Msg: w.Error(), Next: NextOf(w)}
	switch w.(type) { //nolint:errorlint // it asks whether w wraps, not what
	case interface{ Unwrap() error }, interface{ Unwrap() []error }:
		e.Err = silent{w}
	}
	return e
}

// Wrap says what failed, before the text of err. The result has err's kind, and is nil if err is.
func Wrap(err error, format string, args ...any) error {
	return WrapAs(KindOf(err), err, format, args...)
}

// WrapAs is Wrap with a kind that replaces err's.
func WrapAs(k Kind, err error, format string, args ...any) error {
	if err == nil {
		return nil
	}
	return New(k, "%s: %w", fmt.Sprintf(format, args...), err)
}

// Except returns err, or nil if it is one of those that are harmless.
func Except(err error, harmless ...error) error {
	if slices.ContainsFunc(harmless, func(h error) bool { return errors.Is(err, h) }) {
		return nil
	}
	return err
}

// silent keeps a cause for errors.Is without printing it a second time.
type silent struct{ error }

func (s silent) Error() string { return "" }
func (s silent) Unwrap() error { return s.error }

// WithNext adds the next step.
func (e *Error) WithNext(format string, args ...any) *Error {
	e.Next = fmt.Sprintf(format, args...)
	return e
}

// KindOf returns the kind of the first Error in err's chain. Otherwise it returns Timeout or Aborted for a context
// error, and Failed for the rest.
func KindOf(err error) Kind {
	var e *Error
	switch {
	case errors.As(err, &e):
		return e.Kind
	case errors.Is(err, context.DeadlineExceeded):
		return Timeout
	case errors.Is(err, context.Canceled):
		return Aborted
	}
	return Failed
}

// NextOf returns the first next step in err's chain, or "".
func NextOf(err error) string {
	for err != nil {
		var e *Error
		if !errors.As(err, &e) {
			return ""
		}
		if e.Next != "" {
			return e.Next
		}
		err = e.Err
	}
	return ""
}
