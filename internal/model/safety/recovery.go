package safety

import (
	"fmt"
	"slices"
	"time"
)

// Point is a restore point as seen by an observer of all hosts.
type Point struct {
	Host  string
	Made  int  // sequence number
	Whole bool // the workload can be started from it
	Lives bool // its host is up and reachable
	// Epoch and Order identify the coordinators' order under which the point was taken. An order names the hosts that
	// store the points. Age is how long ago the point was taken.
	Epoch, Order uint64
	Age          time.Duration
	Branch       int // which cluster took it, if several have had the workload
}

// ProvenDead checks that a workload is recovered only from a host that runs no copy or was declared off.
func ProvenDead(copies []Copy, from string, vouched bool) error {
	if !vouched && slices.Contains(running(copies), from) {
		return fmt.Errorf("it is recovered while it runs on %s, and nobody has said that this host is off", from)
	}
	return nil
}

// OneRunsBut is like OneRuns, but ignores the hosts listed in the argument wrongly: those that were declared off by
// mistake and have not reported since.
func OneRunsBut(copies []Copy, wrongly []string) error { return OneRuns(but(copies, wrongly)) }

// OwnerRunsBut is like OwnerRuns, but ignores the same hosts as OneRunsBut.
func OwnerRunsBut(copies []Copy, owner string, wrongly []string) error {
	return OwnerRuns(but(copies, wrongly), owner)
}

// Yields checks that a host that reports again does not run a workload that another host now owns.
func Yields(copies []Copy, heard, owner string) error {
	if heard != owner && slices.Contains(running(copies), heard) {
		return fmt.Errorf("%s was told that the workload is %s's, and runs it", heard, owner)
	}
	return nil
}

// NotBefore checks that a recovery did not use an outdated restore point. from is the point that it used. known is the
// newest complete point that a responding host had when the recovery was ordered. Both are sequence numbers.
func NotBefore(from, known int) error {
	if from < known {
		return fmt.Errorf("it was started from point %d, and point %d was known", from, known)
	}
	return nil
}

// PointKept checks that drover did not remove the last usable restore point. before and now list the points before and
// after one action of drover. A point lost in a host failure is not a violation.
func PointKept(before, now []Point) error {
	if at := usable(before); at != nil && usable(now) == nil {
		return fmt.Errorf("the last whole restore point was removed, on %s", at.Host)
	}
	return nil
}

// Recovered checks that a protected workload has a copy once all faults are fixed, provided that a reachable host has a
// complete restore point. ended is true if the workload exited by itself, in which case it needs no copy.
func Recovered(copies []Copy, points []Point, ended bool) error {
	if at := usable(points); at != nil && len(copies) == 0 && !ended {
		return fmt.Errorf("it is lost, and %s has a whole restore point", at.Host)
	}
	return nil
}

// usable returns a complete point on a reachable host, or nil.
func usable(points []Point) *Point {
	for i := range points {
		if points[i].Whole && points[i].Lives {
			return &points[i]
		}
	}
	return nil
}

// but returns the copies without those on the given hosts.
func but(copies []Copy, hosts []string) []Copy {
	if len(hosts) == 0 {
		return copies
	}
	return slices.DeleteFunc(slices.Clone(copies), func(c Copy) bool { return slices.Contains(hosts, c.Host) })
}

// LeaseEnded checks that a workload is taken from a host on the strength of an expired lease only if the lease has ended
// there. left is how long the host would still let the tree run, by a leader's grant or by other hosts' promises.
func LeaseEnded(host string, left time.Duration) error {
	if left > 0 {
		return fmt.Errorf("its lease counts as expired, and %s holds it for another %s", host, left)
	}
	return nil
}
