package supervisor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
	"golang.org/x/sys/unix"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/wait"
)

const systemdName = "systemd"

// units is the directory of the administrator's unit files. A drop-in there survives a reboot. It also works for units
// whose own file is there, which `systemctl mask` refuses.
const units = "/etc/systemd/system"

// systemd implements Manager for units of systemd. It uses D-Bus on systemd's private socket rather than systemctl: the
// connection needs no bus daemon, and properties need no parsing.
type systemd struct {
	// monitor says that the main process of the unit is the monitor of a container.
	monitor bool
	cold    bool // Disarm is for a cold move
	stops   bool // Disarm is for a stop by systemd
}

// connect opens systemd's own socket.
func connect(ctx context.Context) (*dbus.Conn, error) {
	c, err := dbus.NewSystemdConnectionContext(ctx)
	if err != nil {
		return nil, errs.New(errs.Unavailable, "systemd does not answer: %w", err).WithNext("see `systemctl is-system-running`")
	}
	return c, nil
}

func reload(ctx context.Context, c *dbus.Conn) error {
	if err := c.ReloadContext(ctx); err != nil {
		return errs.New(errs.Failed, "have systemd read its units again: %w", err).WithNext("see `systemctl daemon-reload`")
	}
	return nil
}

// Booted reports whether systemd is this host's first process.
func Booted() bool {
	info, err := os.Lstat("/run/systemd/system")
	return err == nil && info.IsDir()
}

// dropIn returns the path of the file that disarms a unit.
func dropIn(unit string) string { return filepath.Join(units, unit+".d", "zz-drover.conf") }

// disarmed is the drop-in that disarms a unit. Its condition fails as long as the file exists, so every start is
// skipped with the file's name. An assertion would fail the start, and with it the script of a package that asks for
// one. No command runs when the tree ends, because one like `redis-cli shutdown` would stop the tree that has moved.
// Death by SIGKILL, which is how a moved tree ends here, does not count as a failure. OnSuccess= cannot be cleared.
// (systemd.unit(5), systemd.service(5))
const disarmed = `# drover has adopted this service, and moves it or has moved it to another host: a start here would make a second copy.
# drover removes this file when the service is this host's again. By hand: drover rearm UNIT --host HOST, or, if
# drover is gone, remove the file and run systemctl daemon-reload.
[Unit]
ConditionPathExists=!%s
FailureAction=none
SuccessAction=none
StartLimitAction=none
[Service]
Restart=no
RestartForceExitStatus=
SuccessExitStatus=SIGKILL
RemainAfterExit=no
RuntimeMaxSec=infinity
ExecStop=
ExecStopPost=
`

// watchdogLine saves the service's original watchdog timeout in the drop-in, in microseconds.
const watchdogLine = "# watchdog: %d\n"

func watchdogIn(dropIn []byte) (watchdog uint64) {
	if i := strings.LastIndex(string(dropIn), "# watchdog: "); i >= 0 {
		_, _ = fmt.Sscanf(string(dropIn[i:]), watchdogLine, &watchdog)
	}
	return watchdog
}

// Disarm implements Manager.
func (s systemd) Disarm(ctx context.Context, unit string) error {
	c, err := connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	u, err := inspectUnit(ctx, c, unit)
	if err != nil {
		return err
	}
	dropped := dropReloading(unit, u)
	path := dropIn(unit)
	written, err := s.writeDisarming(unit, u.watchdog)
	if err != nil {
		return err
	}
	unchecked, err := removeDataChecks(unit)
	if err != nil {
		return err
	}
	if dropped || written || unchecked || u.stale || !slices.Contains(u.dropIns, path) {
		if err := reload(ctx, c); err != nil {
			return err
		}
	}
	if u, err = inspectUnit(ctx, c, unit); err != nil {
		return err
	}
	if u.waits {
		return cancelRestart(ctx, unit)
	}
	if u.main == 0 || u.watchdog == 0 || s.cold || u.state == "deactivating" && u.hasJob { // a stop ends the watchdog
		return nil
	}
	return setWatchdog(ctx, c, unit, u.main, never)
}

// Rearm implements Manager.
func (systemd) Rearm(ctx context.Context, unit string) (State, error) {
	c, err := connect(ctx)
	if err != nil {
		return State{}, err
	}
	defer c.Close()
	if err := removePlaceholder(ctx, c, unit); err != nil {
		return State{}, err
	}
	u, err := inspectUnit(ctx, c, unit)
	if err != nil {
		return State{}, err
	}
	path := dropIn(unit)
	b, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return State{}, err
	}
	if watchdog := watchdogIn(b); u.main != 0 && watchdog != 0 { // before the file with the old value is removed
		if err := setWatchdog(ctx, c, unit, u.main, watchdog); err != nil {
			return State{}, err
		}
	}
	if err := removeDropIn(path); err != nil {
		return State{}, err
	}
	_ = os.Remove(pidFile(unit)) // so that a takeover drop-in that is still loaded refuses every start
	wanted := u.refused || exists(cancelledNote(unit))
	if dropReloading(unit, u) || slices.Contains(u.dropIns, path) {
		if err := reload(ctx, c); err != nil {
			return State{}, err
		}
		if u, err = inspectUnit(ctx, c, unit); err != nil {
			return State{}, err
		}
	}
	return State{Restart: u.restart, Wanted: wanted, Exit: u.exit}, errors.Join(os.RemoveAll(startToken(unit)), os.RemoveAll(cancelledNote(unit)))
}

// removeDropIn removes a drop-in durably: one that came back after a power cut would keep its unit from starting.
func removeDropIn(path string) error {
	err := os.Remove(path)
	if err == nil {
		err = durable.Sync(filepath.Dir(path))
	}
	_ = os.Remove(filepath.Dir(path)) // unless others have a drop-in there
	return errs.Except(err, fs.ErrNotExist)
}

// Runs implements Manager.
func (systemd) Runs(ctx context.Context, unit string) (main int, runs bool, err error) {
	c, err := connect(ctx)
	if err != nil {
		return 0, false, err
	}
	defer c.Close()
	u, err := inspectUnit(ctx, c, unit)
	return u.main, u.runs(), err
}

// Start implements Manager.
func (systemd) Start(ctx context.Context, unit string) error {
	c, err := connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	_ = c.ResetFailedUnitContext(ctx, unit) // it may have hit its start limit; one that is not loaded has not
	_, err = c.StartUnitContext(ctx, unit, "replace", nil)
	return err
}

// Stop implements Manager.
func (systemd) Stop(ctx context.Context, unit string) error {
	c, err := connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	ended := make(chan string, 1)
	if _, err := c.StopUnitContext(ctx, unit, "replace", ended); err != nil {
		return err
	}
	select {
	case how := <-ended:
		if how != "done" {
			return errs.New(errs.Failed, "it ended as %q", how).WithNext("see `systemctl status %s`", unit)
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Unit returns the cgroup of a unit's processes.
func Unit(ctx context.Context, name string) (path string, err error) {
	c, err := connect(ctx)
	if err != nil {
		return "", errs.New(errs.Refused, "unit %s cannot be looked up: no systemd answers on this host: %w", name, err).WithNext("adopt it with --pid or --cgroup")
	}
	defer c.Close()
	name = Systemd(name).Name
	u, err := inspectUnit(ctx, c, name)
	switch {
	case err == nil && !u.known:
		return "", errs.New(errs.NotFound, "there is no unit %s on this host", name).WithNext("list them with `systemctl list-units --type=service`")
	case err != nil:
		return "", errs.New(errs.NotFound, "unit %s: %w", name, err).WithNext("see `systemctl status %s`", name)
	case u.group == "" && u.active:
		return "", errs.New(errs.NotFound, "unit %s has no process: it has only started others", name).
			WithNext("see which it belongs to: `systemctl list-dependencies %s`; PostgreSQL's on Debian is postgresql@17-main.service", name)
	case u.group == "":
		return "", errs.New(errs.NotFound, "unit %s does not run", name).WithNext("start it with `systemctl start %s`", name)
	}
	return u.group, nil
}

// unit is what systemd says of a service.
type unit struct {
	name    string
	known   bool // it has a file
	loaded  bool // its file is valid
	masked  bool
	stale   bool // its files have changed since systemd read them
	active  bool
	state   string // ActiveState=
	waits   bool   // it is waiting for RestartSec= to pass
	remains bool   // active without a process, by RemainAfterExit=
	hasJob  bool
	// leftFirst says that the unit left the active state before its main process ended, so somebody has stopped it.
	leftFirst   bool
	began       time.Time
	restarts    uint32 // automatic restarts since somebody last started it
	result      string
	wantedBy    []string
	file        string
	main        int
	placeholder int // the main process, if that is a placeholder; the unit then counts as inactive
	group       string
	restart     string
	watchdog    uint64 // µs, 0 if there is none
	refused     bool   // a condition, or the assertion of an earlier release, refused its last start
	dropIns     []string
	started     []string // units that are started when it ends
	triggers    []string // sockets, timers and the like that start it
	sandbox     []string // unit lines that would turn its sandbox off
	hardening   []string // settings that confine it
	dirs        []string // directories that systemd makes for it
	command     string   // ExecStart=
	envFiles    []string // environment files that it cannot start without
	variables   []string // all of EnvironmentFile=, including optional files
	source      string   // the file that it was generated from
	requires    []string
	bound       []string // units with which it ends
	pidFile     string
	slice       string
	off         bool // no boot starts it
	exit        Exit
	reload      reloading

	needsPaths  []string // ConditionPathExists=; see needsPathsOf
	hasOpenFile bool     // this systemd knows OpenFile=
}

func inspectUnit(ctx context.Context, c *dbus.Conn, name string) (u unit, err error) {
	general, err := c.GetUnitPropertiesContext(ctx, name)
	if err != nil {
		return u, err
	}
	service, err := c.GetUnitTypePropertiesContext(ctx, name, "Service")
	if err != nil {
		return u, err
	}
	u.name, _ = general["Id"].(string)
	u.known = general["LoadState"] != "not-found"
	u.loaded = general["LoadState"] == "loaded"
	u.stale, _ = general["NeedDaemonReload"].(bool)
	u.masked = general["LoadState"] == "masked"
	u.active = general["ActiveState"] == "active" || general["ActiveState"] == "reloading"
	u.inspectRun(general, service)
	u.dropIns, _ = general["DropInPaths"].([]string)
	u.started, _ = general["OnSuccess"].([]string)
	u.triggers, _ = general["TriggeredBy"].([]string)
	u.source, _ = general["SourcePath"].(string)
	u.requires, _ = general["Requires"].([]string)
	u.requires = slices.DeleteFunc(u.requires, isDataCheck)
	u.bound, _ = general["BindsTo"].([]string)
	u.envFiles, u.variables = envFilesOf(service), variableFilesOf(service)
	u.off = general["UnitFileState"] == "disabled"
	u.refused, u.needsPaths = hasFailed(general, "Condition") || hasFailed(general, "Assert"), needsPathsOf(general)
	main, _ := service["MainPID"].(uint32)
	u.main = int(main)
	u.group, _ = service["ControlGroup"].(string)
	u.slice, _ = service["Slice"].(string)
	u.sandbox = sandboxOf(service)
	u.dirs, u.command = dirsOf(service), commandLineOf(service)
	u.pidFile, _ = service["PIDFile"].(string)
	u.restart, _ = service["Restart"].(string)
	if u.watchdog, _ = service["WatchdogUSec"].(uint64); u.watchdog == math.MaxUint64 {
		u.watchdog = 0
	}
	u.exit, u.reload, u.hardening = exitOf(service), reloadingOf(service), hardeningOf(service)
	_, u.hasOpenFile = service["OpenFile"]
	if u.main != 0 && isPlaceholder(u.main, u.name) {
		u.placeholder, u.main, u.active, u.state = u.main, 0, false, "inactive"
	}
	return u, nil
}

// hasFailed reports whether a unit's last start has failed its checks of a kind: "Condition" or "Assert".
func hasFailed(general map[string]any, kind string) bool {
	asked, _ := general[kind+"TimestampMonotonic"].(uint64)
	passed, _ := general[kind+"Result"].(bool)
	return asked != 0 && !passed
}

// inspectRun reads how far a unit's start or stop has come.
func (u *unit) inspectRun(general, service map[string]any) {
	u.state, _ = general["ActiveState"].(string)
	u.waits = general["SubState"] == "auto-restart" || general["SubState"] == "auto-restart-queued"
	u.remains = general["SubState"] == "exited"
	job, _ := general["Job"].([]any) // id, path
	u.hasJob = len(job) > 0 && job[0] != uint32(0)
	left, _ := general["ActiveExitTimestampMonotonic"].(uint64)
	entered, _ := general["ActiveEnterTimestampMonotonic"].(uint64)
	exited, _ := service["ExecMainExitTimestampMonotonic"].(uint64)
	u.leftFirst = left > entered && left < exited
	if began, _ := general["InactiveExitTimestamp"].(uint64); began != 0 {
		u.began = time.UnixMicro(int64(began)).UTC() //nolint:gosec // a time of this era
	}
	u.restarts, _ = service["NRestarts"].(uint32)
	u.result, _ = service["Result"].(string)
	u.wantedBy = wantedBy(general)
	u.file, _ = general["FragmentPath"].(string)
}

// wantedBy returns the units whose start also starts a unit. general holds the unit's properties.
func wantedBy(general map[string]any) []string {
	wanted, _ := general["WantedBy"].([]string)
	required, _ := general["RequiredBy"].([]string)
	return slices.Concat(wanted, required)
}

// boots reports whether a boot starts a unit: whether default.target wants it, directly or through others. Being
// enabled is neither necessary nor enough.
func (u unit) boots(ctx context.Context, c *dbus.Conn) bool {
	const most = 100
	for i, above := 0, slices.Clone(u.wantedBy); i < min(len(above), most); i++ {
		if above[i] == "multi-user.target" {
			return true
		}
		general, _ := c.GetUnitPropertiesContext(ctx, above[i]) // one that has just been unloaded starts nothing
		if names, _ := general["Names"].([]string); slices.Contains(names, "default.target") {
			return true
		}
		above = append(above, slices.DeleteFunc(wantedBy(general), func(name string) bool { return slices.Contains(above, name) })...)
	}
	return false
}

// runs reports whether a unit has processes or is about to get them. Conditions do not stop one that is activating.
func (u unit) runs() bool {
	return u.active || u.state == "activating" || u.state == "deactivating" || u.main != 0
}

// exitOf reads how a unit's last main process ended: its code as waitid(2)'s si_code.
func exitOf(service map[string]any) Exit {
	const exited, killed, dumped = 1, 2, 3
	code, _ := service["ExecMainCode"].(int32)
	status, _ := service["ExecMainStatus"].(int32)
	switch code {
	case exited:
		return Exit{Known: true, Code: int(status)}
	case killed, dumped:
		return Exit{Known: true, Signal: int(status)}
	}
	return Exit{}
}

// never is a watchdog timeout of a hundred years, in microseconds. 0 would make systemd forget the service's last ping.
const never = 100 * 365 * 24 * 3600 * 1_000_000

// setWatchdog changes a running service's watchdog timeout, so that a paused tree is not killed, and waits until that
// applies. A unit file cannot do it, because WatchdogSec= is read only at the start. So it notifies systemd on behalf
// of the main process, as sd_notify(3) allows.
func setWatchdog(ctx context.Context, c *dbus.Conn, unit string, main int, microseconds uint64) error {
	if err := notify(unit, main, "WATCHDOG=1", fmt.Sprintf("WATCHDOG_USEC=%d", microseconds)); err != nil {
		return err
	}
	for range 100 {
		u, err := inspectUnit(ctx, c, unit)
		if err != nil || u.watchdog == microseconds || max(u.main, u.placeholder) != main {
			return err
		}
		if !wait.Sleep(ctx, 10*time.Millisecond) { // poll: systemd does not acknowledge notifications
			return ctx.Err()
		}
	}
	return errs.New(errs.Refused, "systemd does not change the watchdog of %s", unit).WithNext("restart it without WatchdogSec=")
}

// notify sends messages of sd_notify(3) in the name of a unit's main process.
func notify(unit string, main int, messages ...string) error {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	from := unix.UnixCredentials(&unix.Ucred{Pid: int32(main)})
	for _, message := range messages {
		if err := unix.Sendmsg(fd, []byte(message), from, &unix.SockaddrUnix{Name: "/run/systemd/notify"}, 0); err != nil {
			return errs.New(errs.Failed, "tell systemd %s for %s: %w", message, unit, err)
		}
	}
	return nil
}

func writeDropIn(path, content string) error { return writeWhole(path, content, 0o644) }

// writeWhole writes a file atomically and durably.
func writeWhole(path, content string, mode fs.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := durable.ReplaceShared(path, []byte(content), mode); err != nil {
		return err
	}
	return durable.Sync(filepath.Dir(filepath.Dir(path))) // the directory may be new
}

// writeLink makes a symbolic link durably, unless there is one.
func writeLink(target, path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := os.Symlink(target, path); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return durable.Sync(filepath.Dir(path))
}

// writtenAt returns when a file was written, zero if there is none.
func writtenAt(path string) time.Time {
	info, err := os.Lstat(path)
	if err != nil {
		return time.Time{}
	}
	return info.ModTime().UTC()
}

// within reports whether a process is root or one of its descendants.
func within(pid, root int) bool {
	for pid > 1 {
		if pid == root {
			return true
		}
		p, err := proc.Stat(pid)
		if err != nil {
			return false
		}
		pid = p.Parent
	}
	return false
}
