package sim

import (
	"fmt"
	"io"
	"text/tabwriter"
)

// turn is something that happens in the life of a service.
type turn uint8

const (
	unitRestarted turn = iota
	restartedWithoutWorker
	restartedInMove
	restartCancelled
	followed
	commandRestarted
	endedInProbation
	fencedDied
	wentDown
	diedHalfway
	bootStarted
	bootPinned
	bootDisarmed
	startRefused
	startConfirmed
	startDenied
	startWithdrawn
	startedByHand
	stoppedByHand
	restartedByHand
	reclaimedAfterBoot
	relinquished
	relinquishRefused
	armedAndSilent
	formerDisarmed
	filesUnsure
	lateNews
	removedWithFormer
	turns
)

var turnNames = [turns]string{
	unitRestarted:          "systemd restarts the unit",
	restartedWithoutWorker: "it does so while the worker is down",
	restartedInMove:        "it does so during a move",
	restartCancelled:       "disarming cancels a scheduled restart",
	followed:               "the worker follows a new tree",
	commandRestarted:       "the worker starts a command again",
	endedInProbation:       "a command with a restart policy ends in probation",
	fencedDied:             "a fenced tree dies",
	wentDown:               "a tree ends in an orderly shutdown",
	diedHalfway:            "the worker dies between its record and the unit's files",
	bootStarted:            "a boot starts the unit",
	bootPinned:             "a boot finds it pinned",
	bootDisarmed:           "a boot finds it disarmed",
	startRefused:           "somebody tries to start a disarmed unit",
	startConfirmed:         "the leader starts what its owner asks for",
	startDenied:            "a host asks for what is no longer its own",
	startWithdrawn:         "an order is withdrawn after the supervisor has started a tree",
	startedByHand:          "somebody starts the workload",
	stoppedByHand:          "somebody stops it",
	restartedByHand:        "somebody restarts it",
	reclaimedAfterBoot:     "a source that has rebooted gets the workload back",
	relinquished:           "an armed owner relinquishes",
	relinquishRefused:      "an owner refuses to relinquish",
	armedAndSilent:         "an armed owner is silent, and keeps the workload",
	formerDisarmed:         "a host that is back disarms itself",
	filesUnsure:            "a new owner is declared off before it has answered",
	lateNews:               "the record takes a status that is out of date",
	removedWithFormer:      "rm leaves a former host disarmed",
}

func (c *Coverage) turn(t turn) { c.turns[t]++ }

// PrintTurns writes how often each situation of a service occurred.
func (c *Coverage) PrintTurns(out io.Writer) {
	fmt.Fprintf(out, "\n%d schedules with a service, in which so many times\n", c.Schedules)
	t := tabwriter.NewWriter(out, 0, 0, 1, ' ', 0)
	for i, n := range c.turns {
		fmt.Fprintf(t, "  %s\t%d\n", turnNames[i], n)
	}
	t.Flush()
}

// NeverTurned lists the situations of a service that no schedule reached.
func (c *Coverage) NeverTurned() (all []string) {
	for i, n := range c.turns {
		if n == 0 {
			all = append(all, turnNames[i])
		}
	}
	return all
}
