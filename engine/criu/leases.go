package criu

import (
	"fmt"
	"os"

	"github.com/checkpoint-restore/go-criu/v8/rpc"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/linux/filelock"
	"drover/internal/linux/proc"
)

// CRIU opens each file of a tree again to read its build-id (store_validation_data in criu/files-reg.c). That breaks
// a write lease: the tree gets SIGIO, and CRIU waits 45 s for it. So a tree with such a lease is dumped without
// build-ids, which only a configuration file can ask for.
const withoutBuildIDs = "file-validation filesize\n"

// leaseSettings returns what CRIU's configuration must say to spare the write leases of a tree; "" if it has none. It
// fails if CRIU would break one anyway.
func leaseSettings(t engine.Tree) (string, error) {
	pids := proc.Tree(t.Pid, t.Cgroup)
	leases := filelock.Leases(pids)
	for _, l := range leases {
		if why := l.Undumpable(pids); why != "" {
			return "", errs.New(errs.Refused, "dump pid %d: CRIU would break the write lease on %s, because %s: %w", t.Pid, l.Path, why, engine.ErrUnsupported).
				WithNext("%s", filelock.LeaseFix)
		}
	}
	if len(leases) == 0 {
		return "", nil
	}
	return withoutBuildIDs, nil
}

// checkLeases fails if the tree has taken a lease that the dump was not set up for.
func (d *dump) checkLeases() error {
	now, err := leaseSettings(d.tree)
	if err == nil && now != "" && d.settings == "" {
		return errs.New(errs.Failed, "pid %d has just taken a lease on a file: %w", d.tree.Pid, engine.ErrMoment)
	}
	return err
}

// configure gives CRIU the dump's settings, unless it has a configuration file with them already.
func (d *dump) configure(opts *rpc.CriuOpts) error {
	if d.settings == "" || opts.ConfigFile != nil {
		return nil
	}
	conf, err := configuration(d.settings)
	if err != nil {
		return errs.New(errs.Failed, "dump pid %d: make a configuration for CRIU: %w", d.tree.Pid, err)
	}
	d.s.beside = append(d.s.beside, conf)
	opts.ConfigFile = new(fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), conf.Fd()))
	return nil
}
