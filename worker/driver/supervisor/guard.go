package supervisor

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/worker/driver/container/manager"
)

// Restraint says how a unit must be kept from starting. The zero value asks for nothing.
type Restraint struct {
	Service
	Disarmed bool
	Cold     bool // it is disarmed for a cold move
	Pinned   bool
	Idle     bool // the unit must not be running either
}

// UnitName returns the unit of systemd that starts the service, "" if none does.
func (s Service) UnitName() string { return s.unit() }

// Guard checks that one unit's drop-ins, both on disk and as systemd has loaded them, enforce a Restraint. The zero
// value is ready to use.
type Guard struct {
	held     Restraint // the restraint that the last successful check found in force
	stamp    string    // the result of stampOf at the last successful check
	at       time.Time // the time of the last successful check
	watchdog uint64    // the watchdog timeout saved in the drop-in at the last successful check
	reloaded bool      // Repair has reloaded systemd since the last successful check
}

// askAgainAfter is how long a Guard goes without asking systemd while the unit's stamp is unchanged. It must ask at
// times, because files that stampOf does not cover, such as a template's drop-ins, also affect the unit.
const askAgainAfter = time.Minute

// stampOf returns a text that changes with a unit's drop-ins, and with each reload of systemd, which makes the
// directories of its generators in /run/systemd anew.
func stampOf(unit string) (stamp string) {
	for _, path := range []string{dropIn(unit), pinDropIn(unit), filepath.Dir(dropIn(unit)), filepath.Dir(placeholderDropIn(unit)), "/run/systemd"} {
		var st unix.Stat_t
		_ = unix.Lstat(path, &st) // one that is missing has zeros
		stamp += fmt.Sprintln(st.Ino, st.Ctim)
	}
	return stamp
}

// Holds reports whether a restraint is in force. It asks systemd only if something has changed, and changes nothing.
func (g *Guard) Holds(ctx context.Context, r Restraint) bool {
	if !r.Disarmed && !r.Pinned || r.unit() == "" || !Booted() {
		*g = Guard{}
		return true
	}
	stamp := stampOf(r.unit())
	if g.held == r && g.stamp == stamp && time.Since(g.at) < askAgainAfter {
		return true
	}
	has, _ := os.ReadFile(dropIn(r.unit())) // what cannot be read is not intact
	if r.Disarmed && !r.isDisarming(string(has)) || r.Pinned && !r.isPinned() {
		return false
	}
	holds := false
	_ = withUnit(ctx, r.unit(), func(_ *dbus.Conn, u unit) error { // Repair returns the error
		holds = r.isLoaded(u) && !(r.Idle && u.serves())
		return nil
	})
	if holds {
		*g = Guard{held: r, stamp: stamp, at: time.Now(), watchdog: watchdogIn(has)}
	}
	return holds
}

// Repair puts a restraint back in force. It reports whether it has changed anything, and whether the unit runs although it
// must be idle. It stops no process. Nothing else may change the unit's drop-ins meanwhile.
func (g *Guard) Repair(ctx context.Context, r Restraint) (changed, runs bool, err error) {
	name := r.unit()
	written, err := g.write(ctx, r)
	if err != nil {
		return written, false, err
	}
	err = withUnit(ctx, name, func(c *dbus.Conn, u unit) (err error) {
		if changed = written || !r.isLoaded(u) && (u.stale || !g.reloaded); changed {
			if err := reload(ctx, c); err != nil {
				return err
			}
			g.reloaded = true
			if u, err = inspectUnit(ctx, c, name); err != nil {
				return err
			}
		}
		if runs = r.Idle && u.serves(); !r.isLoaded(u) {
			return errs.New(errs.Conflict, "another drop-in resets its conditions, so it can be started").
				WithNext("`systemctl cat %s` shows that after drover's: give it a name that sorts before zz-, and run `systemctl daemon-reload`", name)
		}
		if r.Disarmed && u.waits {
			return cancelRestart(ctx, name)
		}
		return nil
	})
	return changed, runs, err
}

// write writes the drop-ins that are missing or changed. It does not touch the token files in /run that their
// conditions name, because a token allows the unit to start.
func (g *Guard) write(ctx context.Context, r Restraint) (written bool, err error) {
	name := r.unit()
	put := func(path, text string) error {
		if err := writeDropIn(path, text); err != nil {
			return errs.New(errs.Failed, "%s cannot be written: %w", path, manager.PlainErrno(err)).WithNext("let the worker write to %s", filepath.Dir(path))
		}
		written = true
		return nil
	}
	if has, _ := os.ReadFile(dropIn(name)); r.Disarmed && !r.isDisarming(string(has)) {
		s, watchdog := systemd{monitor: r.Unit != "", cold: r.Cold && r.Unit == ""}, max(watchdogIn(has), g.watchdog)
		if r.Idle { // if somebody has started the unit, use the cold drop-in, which keeps the unit's stop commands
			_, runs, _ := s.Runs(ctx, name)
			s.cold = s.cold || runs
		}
		if err := put(dropIn(name), s.disarming(name)+fmt.Sprintf(watchdogLine, watchdog)); err != nil {
			return written, err
		}
	}
	if r.Pinned && !r.isPinned() {
		err = put(pinDropIn(name), r.pinning())
	}
	return written, err
}

// isDisarming reports whether text is one of the drop-ins that keep the unit from starting its program.
func (r Restraint) isDisarming(text string) bool {
	name, saved := r.unit(), fmt.Sprintf(watchdogLine, watchdogIn([]byte(text)))
	return slices.ContainsFunc([]systemd{{}, {monitor: true}, {cold: true}, {stops: true}}, func(s systemd) bool {
		return text == s.disarming(name)+saved || !r.Idle && text == s.takingOver(name)
	})
}

func (Restraint) pinning() string { return fmt.Sprintf(pinned, pinToken("%n")) }

func (r Restraint) isPinned() bool {
	has, _ := os.ReadFile(pinDropIn(r.unit())) // what cannot be read is not intact
	return string(has) == r.pinning()
}

// isLoaded reports whether systemd has the conditions of the drop-ins, or cannot start the unit's program anyway.
func (r Restraint) isLoaded(u unit) bool {
	has := func(paths ...string) bool {
		return slices.ContainsFunc(paths, func(path string) bool { return slices.Contains(u.needsPaths, path) })
	}
	name := r.unit()
	return !u.loaded || slices.Contains(u.dropIns, placeholderDropIn(name)) || has(pidFile(name)) ||
		(!r.Disarmed || has("!"+dropIn(name), startToken(u.name))) && (!r.Pinned || has(pinToken(u.name)))
}

// serves reports whether a unit is running or starting. A unit that is active only by RemainAfterExit=, or that waits
// for RestartSec=, does not count.
func (u unit) serves() bool { return u.active && !u.remains || u.state == "activating" && !u.waits }

// needsPathsOf returns the values of a unit's ConditionPathExists=, with "!" before negated ones. It leaves out
// triggering conditions (prefix "|"), of which only one has to hold.
func needsPathsOf(general map[string]any) (all []string) {
	conditions, _ := general["Conditions"].([][]any) // type, whether it is one of alternatives, whether it is negated, value, result
	for _, c := range conditions {
		if path, _ := c[3].(string); c[0] == "ConditionPathExists" && c[1] == false {
			if c[2] == true {
				path = "!" + path
			}
			all = append(all, path)
		}
	}
	return all
}
