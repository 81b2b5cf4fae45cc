package doctor

import (
	"errors"
	"slices"
	"strings"

	"drover/engine/iouring"
	"drover/internal/linux/proc"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
)

// ringFix is the advice for an io_uring that cannot move.
const ringFix = "move it with --mode cold, or keep it from using io_uring: leave out --io-uring, " +
	"or set SystemCallFilter=~io_uring_setup:ENOSYS in its unit, or innodb_use_native_aio=0 for MariaDB"

// busyRing is an io_uring in a state that plain ones have only for moments.
var busyRing = &check.Blocker{Check: "descriptors", Detail: "has an io_uring ", Fix: "try again when it is less busy, or " + ringFix, InPoints: true}

// InspectRings adds to the inventory what the tree's io_uring instances need of a target, and finds those that cannot move.
func (src *anonymousFiles) InspectRings() error {
	var pids []int
	hasFilters := false
	for _, p := range src.tree.Procs {
		pids, hasFilters = append(pids, p.Pid), hasFilters || proc.Status(p.Pid).Int("Seccomp") != 0
	}
	holders := iouring.Holders(src.withRings)
	rings, err := iouring.Read(holders)
	if len(rings) > 0 {
		src.tree.Inv.Needs = append(src.tree.Inv.Needs, workerapi.Ring+rings[0].Kernel.String())
	}
	obstacle, isObstacle := errors.AsType[*iouring.Obstacle](err)
	switch {
	case isObstacle && obstacle.Passes:
		src.tree.Suspects.Add(busyRing, src.owner(obstacle.Pid, obstacle.What), func() bool {
			_, err := iouring.Read(iouring.Holders(pids))
			return err != nil
		})
	case isObstacle:
		src.rings = append(src.rings, src.owner(obstacle.Pid, obstacle.What))
	case err != nil && !check.IsGone(err):
		return err
	}
	for _, p := range src.tree.Procs {
		switch holds := slices.Contains(holders, p.Pid); {
		case !holds && slices.Contains(src.withRings, p.Pid) && mapsRing(p.Pid):
			src.rings = append(src.rings, p.Owns("without a descriptor"))
		case p.HasIOWorkers && !holds:
			src.rings = append(src.rings, p.Owns("that has left worker threads behind"))
		case p.HasIOWorkers && hasFilters: // see lateInterceptor in engine/criu
			src.rings = append(src.rings, p.Owns("with worker threads, and the service has a seccomp filter"))
		}
	}
	return nil
}

func (src *anonymousFiles) owner(pid int, what string) check.Owner {
	i := slices.IndexFunc(src.tree.Procs, func(p check.Process) bool { return p.Pid == pid })
	return src.tree.Procs[i].Owns(what)
}

func mapsRing(pid int) (maps bool) {
	_ = proc.EachSharedMapping(pid, func(m proc.Mapping) { maps = maps || m.Path == iouring.Name }) // it may have ended
	return maps
}

func (src *anonymousFiles) checkRings(f *check.Findings) {
	if len(src.rings) > 0 {
		f.Refuse("descriptors", ringFix, "process %s has an io_uring %s, which cannot move", src.rings[0], src.rings[0].What)
	}
}

// checkRingsOnTarget refuses a host whose io_uring is not the one that the tree has come to know.
func checkRingsOnTarget(f *check.Findings, inv workerapi.Inventory) {
	for _, need := range inv.Needs {
		source, isRing := strings.CutPrefix(need, workerapi.Ring)
		if !isRing {
			continue
		}
		if here, err := iouring.Probe(); err != nil {
			f.Refuse("kernel", "allow io_uring here (sysctl kernel.io_uring_disabled), or "+ringFix, "the service has an io_uring, and this host makes none: %s", err)
		} else if !here.Takes(iouring.ParseKernel(source)) {
			f.Refuse("kernel", ringFix, "the service has an io_uring, and this kernel's has another layout or fewer features than that of Linux %s", inv.Engine.Kernel)
		}
	}
}
