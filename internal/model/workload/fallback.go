package workload

import (
	"slices"

	"drover/internal/errs"
)

// Fallback says what a drain does with a workload that cannot move live. "" fails the drain.
type Fallback string

const (
	MoveCold Fallback = "cold" // it moves cold, also in other plans
	Stay     Fallback = "stay" // it goes down with its host, and starts again when the host has booted
)

// ParseFallback reads a fallback as users write it.
func ParseFallback(text string) (Fallback, error) {
	switch f := Fallback(text); f {
	case "fail", "":
		return "", nil
	case MoveCold, Stay:
		return f, nil
	}
	return "", errs.New(errs.Invalid, "%.40q is no fallback", text).WithNext("write fail, cold or stay")
}

// MayStartAnew fails if drover does not know how to start the workload's program.
func (s Spec) MayStartAnew() error {
	if t := s.Traits(); t.Sandboxed || t.Supervised {
		return nil
	}
	return errs.New(errs.Invalid, "service %s is adopted by its %s, so drover cannot start it", s.Name, s.Find.Text()).
		WithNext("adopt it with --unit or --container, or start it with `drover run NAME -- COMMAND`")
}

func (s Spec) checkFallback() error {
	switch s.Fallback {
	case "":
		return nil
	case MoveCold, Stay:
		return s.MayStartAnew()
	}
	return errs.New(errs.Invalid, "service %s: %.40q is no fallback", s.Name, s.Fallback).WithNext("write cold or stay")
}

// FilesOnlyDecision is what an operator accepts so that the workload's restore points may have only its files.
func (s Spec) FilesOnlyDecision() string { return "files-only:" + s.Name }

// AllowsFilesOnly reports whether the operator prefers restore points without processes to none.
func (s Spec) AllowsFilesOnly() bool {
	return s.Fallback == MoveCold || slices.Contains(s.Accepted, s.FilesOnlyDecision())
}
