package leases

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/freezer"
	"drover/internal/wait"
)

// pollGroupEvery is how often the guard looks for a cgroup that a service manager may make anew.
const pollGroupEvery = 20 * time.Millisecond

// Guard enforces the leases in dir until there are none or ctx is done. It feeds the watchdog as long as enforcing
// succeeds, and switches it off at the end. watchdog may be nil.
func Guard(ctx context.Context, dir string, watchdog *os.File) {
	for ctx.Err() == nil {
		all, unread := store(dir).load()
		if len(all) == 0 && unread == nil {
			break
		}
		cgroups, err := store(dir).enforce(all)
		if watchdog != nil && err == nil && unread == nil {
			_, _ = watchdog.WriteString(feed) // if that fails the machine is reset, which is safe
		}
		if slices.ContainsFunc(cgroups, func(group string) bool { return inode(group) == 0 }) {
			wait.For(pollGroupEvery)
		} else {
			freezer.Await(cgroups...)
		}
	}
	switchOff(watchdog)
}

// pollEndsEvery is how often OnEnd looks at the leases.
const pollEndsEvery = 200 * time.Millisecond

// OnEnd calls f whenever the lease of a workload in dir ends, and again as long as f fails, until ctx is done.
func OnEnd(ctx context.Context, dir string, f func(workload string) error) {
	for handled := map[string]bool{}; wait.Sleep(ctx, pollEndsEvery); {
		all, _ := store(dir).load() // Guard deals with one that cannot be read
		before := handled
		handled = map[string]bool{}
		for name, e := range all {
			handled[name] = e.ID != 0 && freezer.Lapsed(e.Fence.Cgroup) && (before[name] || f(name) == nil)
		}
	}
}

// enforce freezes the trees whose leases have ended. It returns the cgroups of all leased trees, frozen or not.
func (s store) enforce(all map[string]entry) (cgroups []string, err error) {
	for name, e := range all {
		if e.ID == 0 {
			continue
		}
		group := e.Fence.Cgroup
		if _, leased := freezer.Left(group); !leased && freezer.SetLease(group, e.Until) == nil {
			// Either a service manager has recreated the cgroup, or the worker has just dropped the lease. In the
			// second case the lease's file already shows that.
			if now, _ := s.read(name); now.ID == 0 {
				dropStale(group)
			}
		}
		cgroups, err = append(cgroups, group), errors.Join(err, freezer.Enforce(group))
	}
	return cgroups, err
}

// dropStale removes a lease that enforce has set on a cgroup by mistake. It retries while the worker holds the lock.
func dropStale(group string) {
	for errors.Is(freezer.DropLease(group), unix.EWOULDBLOCK) {
		wait.For(time.Millisecond)
	}
}

// guardLock is locked while a guard runs. It contains the timeout of that guard's watchdog.
func (s store) guardLock() string { return filepath.Join(string(s), "guard.lock") }

func (s store) watchdogTimeout() time.Duration {
	text, _ := os.ReadFile(s.guardLock())
	timeout, _ := time.ParseDuration(string(text)) // 0 without a watchdog
	return timeout
}

// ensureGuard starts a guard unless one lives.
func (h *Holder) ensureGuard() error {
	h.starting.Lock()
	defer h.starting.Unlock()
	lock, err := os.OpenFile(h.store.guardLock(), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer lock.Close()
	switch err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); {
	case errors.Is(err, unix.EWOULDBLOCK):
		return nil
	case err != nil:
		return err
	}
	watchdog, timeout, err := openWatchdog(h.cfg.Watchdog)
	if err != nil {
		return errs.New(errs.Refused, "use the watchdog %s: %w", h.cfg.Watchdog, err)
	}
	defer watchdog.Close()
	n, err := lock.WriteString(timeout.String())
	if err = errors.Join(err, lock.Truncate(int64(n))); err == nil {
		err = h.cfg.StartGuard(h.cfg.Dir, lock, watchdog)
	}
	if err != nil {
		switchOff(watchdog)
		return errs.New(errs.Failed, "start the guard of leases: %w", err)
	}
	return nil
}
