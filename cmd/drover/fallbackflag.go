package main

import (
	"fmt"

	"drover/internal/errs"
	"drover/internal/model/workload"
)

const (
	fallbackUsage = "what a drain does if it cannot move live: fail, move it cold, or let it stay and come back with its host"
	modeUsage     = "live; cold, which stops it and starts it on the target; or auto: live if possible, else cold (default: live)"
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
