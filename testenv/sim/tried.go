package sim

import (
	"fmt"
	"io"
	"text/tabwriter"
)

// attempt is something that befalls a protected workload, its hosts or its restore points, or that people do about it.
type attempt uint8

const (
	pointKept attempt = iota
	pointCut
	pointsDropped
	hostRebooted
	hostBurnt
	hostCut
	hostRemoved
	wordTrue
	wordWrong
	wordRefused
	recovered
	recoveryRefused
	recoveryLost
	recoveryRepeated
	leaderChanged
	pointHostDied
	triedAgain
	treeFenced
	treeContinued
	newerAwaited
	attempts
)

var attemptNames = [attempts]string{
	"a host keeps a point", "a point breaks off", "a host drops its points", "a host reboots", "a host is gone for good", "a host is only cut off",
	"a host that is gone is removed", "somebody rightly says that a host is off", "somebody wrongly says so", "such a word is refused",
	"the workload is recovered", "its new host refuses that", "the order to recover it, or the answer, is lost", "the order comes twice",
	"the leader changes in a recovery", "the new host dies in it", "it is tried again after it has failed", "a host that is back stops its old tree",
	"somebody lets such a tree go on", "a recovery waits for a host that may have a newer point",
}

// try notes an attempt.
func (c *Coverage) try(a attempt) { c.tried[a]++ }

// printTried writes how often each attempt was made.
func (c *Coverage) printTried(out io.Writer) {
	fmt.Fprintf(out, "\n%d schedules with a protected workload, in which so many times\n", c.protected)
	t := tabwriter.NewWriter(out, 0, 0, 1, ' ', 0)
	for a, n := range c.tried {
		fmt.Fprintf(t, "  %s\t%d\n", attemptNames[a], n)
	}
	t.Flush()
}

// NeverTried lists the recovery situations that no schedule reached.
func (c *Coverage) NeverTried() (all []string) {
	for a, n := range c.tried {
		if n == 0 {
			all = append(all, attemptNames[a])
		}
	}
	return all
}
