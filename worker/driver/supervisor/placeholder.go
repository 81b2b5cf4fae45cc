package supervisor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/wait"
)

// A hardened service has to be restored into the sandbox that systemd makes for it. So drover has systemd start the
// unit with a placeholder: a process that does nothing, and is the unit's main process until the restored tree takes
// its place. To the rest of this package, a unit with only a placeholder does not run.

// placeholderText is the drop-in that makes a disarmed unit start its placeholder. The program comes as standard input,
// because the sandbox may hide it or forbid executing it. If the placeholder dies the sandbox goes, and so must a tree
// in it.
const placeholderText = `# drover keeps this service's sandbox ready for a tree that is arriving. It removes this file when that has ended.
[Unit]
Description=%%n, kept ready by drover for a tree that is arriving
ConditionPathExists=
AssertPathExists=
StartLimitIntervalSec=0
[Service]
Type=exec
NotifyAccess=main
ExecCondition=
ExecStartPre=
ExecStart=
ExecStart=` + placeholderCommand + ` %%n
ExecStartPost=
ExecReload=
StandardInput=file:%s
StandardOutput=null
StandardError=null
TTYReset=no
TTYVHangup=no
TTYVTDisallocate=no
PAMName=
SystemCallFilter=
KillMode=control-group
KillSignal=SIGKILL
`

// placeholderCommand executes its standard input, which is the init program of package pid1. The argument is the pid
// whose exit the program waits for. No process can have this pid, so the program waits forever.
const placeholderCommand = "/proc/self/fd/0 2147483647"

// placeholderDropIn returns the path of the drop-in with placeholderText. It sorts after dropIn, and does not outlast a
// boot.
func placeholderDropIn(unit string) string {
	return filepath.Join("/run/systemd/system", unit+".d", "zzz-drover-seat.conf")
}

// isPlaceholder reports whether a process is the placeholder of a unit.
func isPlaceholder(pid int, unit string) bool {
	line, _ := proc.Head(pid, "cmdline") // it may have ended
	return strings.ReplaceAll(string(line), "\x00", " ") == placeholderCommand+" "+unit+" "
}

// Seat starts the placeholder process of a disarmed unit, unless the unit has one, and returns the placeholder's pid.
// program is the path of a file that holds pid1.Program.
func (s Service) Seat(ctx context.Context, program string) (pid int, err error) {
	defer func() { err = errs.Wrap(err, "have systemd make the sandbox of %s", s.Name) }()
	c, err := connect(ctx)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	u, err := inspectUnit(ctx, c, s.Name)
	if err != nil || u.placeholder != 0 {
		return u.placeholder, err
	}
	text := fmt.Sprintf(placeholderText, strings.ReplaceAll(program, "%", "%%"))
	if u.hasOpenFile {
		text += "OpenFile=\n"
	}
	if err := writeDropIn(placeholderDropIn(s.Name), text); err != nil {
		return 0, err
	}
	if err := reload(ctx, c); err != nil {
		return 0, err
	}
	how, err := startUnit(ctx, c, s.Name, "ignore-dependencies") // dependencies may be units for sockets that the tree has
	if err == nil {
		u, err = inspectUnit(ctx, c, s.Name)
	}
	switch {
	case err != nil:
		return 0, err
	case u.placeholder == 0:
		return 0, errs.New(errs.Failed, "its start ended as %q", how).WithNext("see `journalctl -u %s` on that host", s.Name)
	case u.watchdog == 0:
		return u.placeholder, nil
	}
	if err := writeDropIn(placeholderDropIn(s.Name), text+fmt.Sprintf(watchdogLine, u.watchdog)); err != nil {
		return 0, err
	}
	return u.placeholder, setWatchdog(ctx, c, s.Name, u.placeholder, never)
}

// OpenSeat returns a pidfd for pid. It fails if pid is no longer the service's placeholder process.
func (s Service) OpenSeat(pid int) (*os.File, error) {
	fd, err := unix.PidfdOpen(pid, 0)
	if err == nil && isPlaceholder(pid, s.Name) {
		return os.NewFile(uintptr(fd), "seat"), nil
	}
	if err == nil {
		unix.Close(fd)
	}
	return nil, errs.New(errs.Failed, "%s has been stopped while it was kept ready for the service", s).WithNext("try again")
}

// Unseat removes the placeholder process and its drop-in. It also stops the unit, unless a restored tree has become the
// unit's main process.
func (s Service) Unseat(ctx context.Context) error {
	if s.Manager != systemdName || writtenAt(placeholderDropIn(s.Name)).IsZero() {
		return nil
	}
	c, err := connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	return errs.Wrap(removePlaceholder(ctx, c, s.Name), "end the process that has kept the sandbox of %s", s.Name)
}

func removePlaceholder(ctx context.Context, c *dbus.Conn, name string) error {
	path := placeholderDropIn(name)
	text, err := os.ReadFile(path)
	if err != nil {
		return errs.Except(err, fs.ErrNotExist)
	}
	u, err := inspectUnit(ctx, c, name)
	switch watchdog := watchdogIn(text); {
	case err != nil:
	case u.main == 0:
		err = systemd{}.Stop(ctx, name)
	case watchdog != 0:
		err = setWatchdog(ctx, c, name, u.main, watchdog)
	}
	all, unlisted := proc.All()
	if err = errors.Join(err, unlisted); err != nil {
		return err
	}
	for _, pid := range all {
		if isPlaceholder(pid, name) {
			_ = unix.Kill(pid, unix.SIGKILL) // it may have ended
		}
	}
	if err := os.Remove(path); err != nil {
		return err
	}
	_ = os.Remove(filepath.Dir(path)) // unless others have a drop-in there
	return reload(ctx, c)
}

// replacePlaceholder makes root the main process of a unit in the place of its placeholder.
func replacePlaceholder(ctx context.Context, c *dbus.Conn, u unit, root int) error {
	if err := notify(u.name, u.placeholder, fmt.Sprintf("MAINPID=%d", root)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, takeOverTime)
	defer cancel()
	for u.main != root { // poll: systemd does not acknowledge notifications
		var err error
		if u, err = inspectUnit(ctx, c, u.name); err != nil {
			return err
		}
		if u.main != root && (u.placeholder == 0 || !wait.Sleep(ctx, 5*time.Millisecond)) {
			return errs.New(errs.Failed, "its main process is %d", max(u.main, u.placeholder)).WithNext("see `systemctl status %s`", u.name)
		}
	}
	err := removePlaceholder(ctx, c, u.name)
	if err == nil {
		u, err = inspectUnit(ctx, c, u.name)
	}
	if err == nil {
		err = u.reload.keepWorking(u.name, root)
	}
	if err == nil {
		_, err = c.StartUnitContext(ctx, u.name, "replace", nil) // the unit is active, so this starts only its dependencies
	}
	return err
}
