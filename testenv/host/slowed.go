package host

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// quotaMicros is the least CPU time per period that the kernel accepts. It keeps the periods short.
const quotaMicros = 1000

// CanSlow reports whether Slow works on this machine, which is so if it has the CPU controller in cgroup v1. Other
// machines have the controller in cgroup v2, where `drover run --limit` does the same.
func CanSlow() bool {
	_, err := groupV1("cpu")
	return err == nil
}

// Slow limits the processes in a cgroup of the host, and those that they will start, to a percentage of one CPU. Calls
// with the same name share one limit. It lasts until the bed is closed.
func (h *Host) Slow(cgroup, name string, percent int) error {
	home, err := groupV1("cpu")
	if err != nil {
		return errs.New(errs.Refused, "slow %s on host %s: %w", cgroup, h.Name, err)
	}
	quota := quotasOf(home, h.bed.ID).child(name)
	if err := quota.make(); err != nil {
		return err
	}
	if err := errors.Join(
		quota.write("cpu.cfs_period_us", strconv.Itoa(quotaMicros*100/percent)),
		quota.write("cpu.cfs_quota_us", strconv.Itoa(quotaMicros)),
	); err != nil {
		return err
	}
	for range 3 { // a process may fork before it has entered
		all, err := group(h.Path(cgroup)).processes()
		if err != nil {
			return err
		}
		inside, err := quota.processes()
		if err != nil {
			return err
		}
		for _, pid := range all {
			if slices.Contains(inside, pid) {
				continue
			}
			if err := quota.write("cgroup.procs", pid); err != nil && !errors.Is(err, unix.ESRCH) {
				return err
			}
		}
	}
	return nil
}

func (g group) processes() ([]string, error) {
	text, err := os.ReadFile(filepath.Join(string(g), "cgroup.procs"))
	if err != nil {
		return nil, errs.New(errs.Failed, "list a cgroup's processes: %w", err)
	}
	return strings.Fields(string(text)), nil
}

// quotasOf returns the group above all that Slow makes for a bed.
func quotasOf(home group, bed string) group { return home.child("drover-testbed-" + bed) }

// removeQuotas removes the groups that Slow has made for a bed whose processes have ended.
func removeQuotas(bed string) {
	if home, err := groupV1("cpu"); err == nil {
		_ = quotasOf(home, bed).rmdirAll() // most beds have none
	}
}
