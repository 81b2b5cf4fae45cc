package main

import (
	"fmt"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

const (
	fallbackUsage = "what a drain does if it cannot move live: fail, move it cold, or let it stay and come back with its host"
	modeUsage     = "live, or cold, which always stops it and starts it on the target (default: live)"
)

// fallbackFlag is the value of --fallback.
type fallbackFlag workload.Fallback

func (*fallbackFlag) Type() string     { return "fail|cold|stay" }
func (f *fallbackFlag) String() string { return string(*f) }

func (f *fallbackFlag) Set(text string) error {
	fallback, err := workload.ParseFallback(word(text))
	if err != nil {
		return fmt.Errorf("%w: %s", err, errs.NextOf(err))
	}
	*f = fallbackFlag(fallback)
	return nil
}

// modeWith returns the mode of a move for which the user has given a mode and a fallback. Either may be empty.
func modeWith(mode migration.Mode, fallback string) (migration.Mode, error) {
	mode, fallback = word(mode), word(fallback)
	meant, known := map[string]migration.Mode{"": mode, "cold": migration.Auto, "fail": migration.Live}[fallback]
	switch {
	case !known:
		return mode, errs.New(errs.Invalid, "the fallback of a move is cold or fail, not %.40q", fallback).
			WithNext("give one of those; drover update SERVICE --fallback stay lets a service go down with its host")
	case mode == "" || mode == meant:
		return meant, nil
	case mode == migration.Cold && meant == migration.Auto:
		return mode, nil
	}
	return mode, errs.New(errs.Invalid, "the mode %.40q contradicts the fallback %s", mode, fallback).WithNext("give only one of them")
}
