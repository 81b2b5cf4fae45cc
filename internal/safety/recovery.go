package safety

import (
	"fmt"
	"slices"
)

// Point is a restore point as seen by an observer of all hosts.
type Point struct {
	Host  string
	Made  int  // sequence number
	Whole bool // the workload can be started from it
	Lives bool // its host is up and reachable
}

// ProvenDead checks that a workload is recovered only from a host that runs no copy or was declared off.
func ProvenDead(copies []Copy, from string, vouched bool) error {
	if !vouched && slices.Contains(running(copies), from) {
		return fmt.Errorf("it is recovered while it runs on %s, and nobody has said that this host is off", from)
	}
	return nil
}

// OneRunsBut is like OneRuns, but ignores the hosts in wrongly. These were wrongly declared off and have not reported
// since.
func OneRunsBut(copies []Copy, wrongly []string) error { return OneRuns(but(copies, wrongly)) }

// OwnerRunsBut is like OwnerRuns, but ignores the hosts in wrongly.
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

// NotBefore checks that a recovery starts from a point at least as new as known, the newest complete point on a
// responding host at the time of the order. Both are sequence numbers.
func NotBefore(from, known int) error {
	if from < known {
		return fmt.Errorf("it was started from point %d, and point %d was known", from, known)
	}
	return nil
}

// PointKept checks that an action of drover did not remove the last usable point. before and now are the points before
// and after it. Losses from a host failure do not count.
func PointKept(before, now []Point) error {
	if at := usable(before); at != nil && usable(now) == nil {
		return fmt.Errorf("the last whole restore point was removed, on %s", at.Host)
	}
	return nil
}

// Recovered checks that, after all faults are fixed, a protected workload is alive if a host has a complete point.
// ended means that it finished by itself.
func Recovered(copies []Copy, points []Point, ended bool) error {
	if at := usable(points); at != nil && len(copies) == 0 && !ended {
		return fmt.Errorf("it is lost, and %s has a whole restore point", at.Host)
	}
	return nil
}

// usable returns a point from which the workload can be started, nil if there is none.
func usable(points []Point) *Point {
	for i := range points {
		if points[i].Whole && points[i].Lives {
			return &points[i]
		}
	}
	return nil
}

// but returns the copies that are not on some hosts.
func but(copies []Copy, hosts []string) []Copy {
	if len(hosts) == 0 {
		return copies
	}
	return slices.DeleteFunc(slices.Clone(copies), func(c Copy) bool { return slices.Contains(hosts, c.Host) })
}
