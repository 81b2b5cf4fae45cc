package safety

import (
	"fmt"
	"slices"
)

// OnlyOwnerStarts checks that no host but the owner can start a workload, by a supervisor, a restart policy or a boot.
// able lists the hosts that can. The argument wrongly is as for OneRunsBut.
func OnlyOwnerStarts(able []string, owner string, wrongly []string) error {
	for _, host := range able {
		if host != owner && !slices.Contains(wrongly, host) {
			return fmt.Errorf("%s can start a second copy, the workload is %s's", host, owner)
		}
	}
	return nil
}

// EndStands checks that the owner cannot restart a workload whose recorded end counts as proof that it is not running.
// A recovery may rely on this proof without asking the owner. able lists the hosts that can start the workload.
func EndStands(able []string, owner string) error {
	if slices.Contains(able, owner) {
		return fmt.Errorf("the end of its tree counts as a proof, and %s can start another", owner)
	}
	return nil
}

// StartsOnNewest checks that a new tree finds the newest files. has and newest number the versions of the files, and 0
// is none. A verdict that goes back to older files makes those the newest.
func StartsOnNewest(host string, has, newest int) error {
	if has != newest {
		return fmt.Errorf("a tree starts on %s with version %d of its files, the newest is %d", host, has, newest)
	}
	return nil
}

// Service is what an observer sees of a service on its owner, once all faults are fixed.
type Service struct {
	Owner      string
	Runs       bool
	Followed   bool // the owner's worker tracks the running tree
	Recorded   bool // the record says that it runs, at the epoch that the owner has
	Supervised bool // a crash or a boot would start it again
}

// Serves checks that a service that nobody has stopped runs on its owner, and that drover knows that.
func Serves(s Service) error {
	switch {
	case !s.Runs:
		return fmt.Errorf("nobody has stopped the service, and it does not run on %s", s.Owner)
	case !s.Followed:
		return fmt.Errorf("the service runs on %s, and the worker does not follow its tree", s.Owner)
	case !s.Recorded:
		return fmt.Errorf("the service runs on %s, and the record does not know that", s.Owner)
	case !s.Supervised:
		return fmt.Errorf("the service runs on %s, and nothing would start it again", s.Owner)
	}
	return nil
}
