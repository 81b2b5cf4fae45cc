package safety

import (
	"fmt"
	"slices"
	"strings"

	"drover/internal/model/migration"
)

// Copy is one copy of a workload's tree as it was seen at one instant.
type Copy struct {
	Host string
	Runs bool // it is executing user code
	// Whole is set if the copy has all its memory, files and connections.
	Whole bool
}

// OneRuns checks that at most one copy of a workload runs.
func OneRuns(copies []Copy) error {
	if on := running(copies); len(on) > 1 {
		return fmt.Errorf("two copies run: on %s", strings.Join(on, " and on "))
	}
	return nil
}

// OwnerRuns checks that no copy runs on a host other than the recorded owner.
func OwnerRuns(copies []Copy, owner string) error {
	for _, c := range copies {
		if c.Runs && c.Host != owner {
			return fmt.Errorf("a copy runs on %s, the workload is %s's", c.Host, owner)
		}
	}
	return nil
}

// Kept checks that an action of drover did not destroy the last complete copy. before and now are the copies before and
// after it. A host failure or the tree's own exit does not count.
func Kept(before, now []Copy) error {
	if whole(before) && !whole(now) {
		return fmt.Errorf("the last whole copy was ended")
	}
	return nil
}

// Settled checks that, after all faults are fixed and all migrations have ended, the only copy runs on its owner and
// nothing is held.
func Settled(copies []Copy, owner string) error {
	if err := OneRuns(copies); err != nil {
		return err
	}
	if err := OwnerRuns(copies, owner); err != nil {
		return err
	}
	for _, c := range copies {
		if !c.Runs {
			return fmt.Errorf("a copy is held on %s, and no migration will end it", c.Host)
		}
		if !c.Whole {
			return fmt.Errorf("the copy that runs on %s is not whole", c.Host)
		}
	}
	if len(copies) == 0 {
		return fmt.Errorf("no copy is left")
	}
	return nil
}

// Known checks that, after all faults are fixed, the record knows whether a copy runs. settled is false while the
// outcome of a start order is unknown.
func Known(copies []Copy, settled, lives bool) error {
	switch on := running(copies); {
	case !settled:
		return fmt.Errorf("what came of an order to start it is never known")
	case len(on) > 0 && !lives:
		return fmt.Errorf("it runs on %s, and the record says that it does not live", on[0])
	case len(copies) == 0 && lives:
		return fmt.Errorf("no copy is left, and the record says that it lives")
	}
	return nil
}

// VerdictStands checks that a verdict never changes, except from Commit to Reclaim.
func VerdictStands(was, is migration.Verdict) error {
	if was == is || was == migration.Undecided || was == migration.Commit && is == migration.Reclaim {
		return nil
	}
	return fmt.Errorf("the verdict was %q and is %q", was, is)
}

// EpochRises checks that the epoch never falls, and that the owner changes only with the epoch.
func EpochRises(wasOwner string, was migration.Epoch, owner string, is migration.Epoch) error {
	switch {
	case is < was:
		return fmt.Errorf("the epoch fell from %d to %d", was, is)
	case owner != wasOwner && is == was:
		return fmt.Errorf("it went from %s to %s within epoch %d", wasOwner, owner, is)
	}
	return nil
}

// NotOlder checks that a host does not act on an epoch older than the newest it has seen.
func NotOlder(acts, seen migration.Epoch) error {
	if acts < seen {
		return fmt.Errorf("it acts at epoch %d and has seen %d", acts, seen)
	}
	return nil
}

// HeldFirst checks that a migration commits only after its target holds a complete copy.
func HeldFirst(held bool) error {
	if !held {
		return fmt.Errorf("it was committed before its target held a copy")
	}
	return nil
}

// SourceKept checks that the source is ended only after probation, and that probation lasts until the target's memory
// is filled.
func SourceKept(probationOver, filled bool) error {
	switch {
	case !probationOver:
		return fmt.Errorf("the source was ended before probation was over")
	case !filled:
		return fmt.Errorf("probation ended while memory was being filled in")
	}
	return nil
}

// WritesKept checks that a rollback discards no write that a client may have been told of. discarded says that a copy
// on the target had changed its files, and vouched that a person has decided to go back all the same.
func WritesKept(discarded, vouched bool) error {
	if discarded && !vouched {
		return fmt.Errorf("a rollback discards what the target has written")
	}
	return nil
}

// NoneStarts checks that only the owner's service manager can start the workload's program. armed lists the hosts whose
// manager can.
func NoneStarts(armed []string, owner string) error {
	for _, host := range armed {
		if host != owner {
			return fmt.Errorf("the service manager of %s can start a second copy, the workload is %s's", host, owner)
		}
	}
	return nil
}

// ServiceGivenBack checks that, in the end, a service manager supervises the tree that it started.
func ServiceGivenBack(its, armed bool) error {
	if its && !armed {
		return fmt.Errorf("its service manager was not given the tree back")
	}
	return nil
}

// MemoryFits checks that no tree resumes after another copy has changed its files. decided means that a person accepted
// that risk.
func MemoryFits(stale, decided bool) error {
	if stale && !decided {
		return fmt.Errorf("a tree goes on with memory from before another copy changed its files")
	}
	return nil
}

// Disk describes one host's copy of a workload's files, and the host's own files that they displaced.
type Disk struct {
	Host string
	// Files is set if the disk durably holds everything that the workload synced when it last ran there.
	Files bool
	// Aside is set if the host's own files were moved aside for the workload's.
	Aside bool
	// Lost is set if one of the host's own files is neither in place nor set aside.
	Lost bool
	// Owns is set if the workload runs on the host, has exited there or has left a stopped tree there.
	Owns bool
}

// FilesKept checks that some disk has all of the workload's files.
func FilesKept(disks []Disk) error {
	for _, d := range disks {
		if d.Files {
			return nil
		}
	}
	return fmt.Errorf("no disk has the workload's files")
}

// HostFilesKept checks that no host has lost files that a volume displaced.
func HostFilesKept(disks []Disk) error {
	for _, d := range disks {
		if d.Lost {
			return fmt.Errorf("files of %s's own are lost", d.Host)
		}
	}
	return nil
}

// PlaceGivenBack checks that, in the end, a host that the workload has left has its own files back in place.
func PlaceGivenBack(disks []Disk) error {
	for _, d := range disks {
		if d.Aside && !d.Owns {
			return fmt.Errorf("files of %s's own are still set aside", d.Host)
		}
	}
	return nil
}

func running(copies []Copy) (on []string) {
	for _, c := range copies {
		if c.Runs {
			on = append(on, c.Host)
		}
	}
	return on
}

func whole(copies []Copy) bool {
	return slices.ContainsFunc(copies, func(c Copy) bool { return c.Whole })
}
