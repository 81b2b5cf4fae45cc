package main

import (
	"fmt"

	"drover/internal/errs"
	"drover/internal/model/workload"
)

const restartUsage = "when drover starts the command again: no, on-failure or always"

// restartFlag is the value of --restart.
type restartFlag workload.Restart

func (*restartFlag) Type() string     { return "policy" }
func (f *restartFlag) String() string { return string(*f) }

func (f *restartFlag) Set(text string) error {
	policy, err := workload.ParseRestart(word(text))
	if err != nil {
		return fmt.Errorf("%w: %s", err, errs.NextOf(err))
	}
	*f = restartFlag(policy)
	return nil
}
