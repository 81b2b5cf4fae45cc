package supervisor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"

	"drover/internal/errs"
)

// takesOver is the drop-in that makes systemd supervise a tree that is already running. Starting the unit then runs
// only /bin/true, and systemd reads the main pid from a PID file. Root does not own that file, so systemd accepts only
// a process in the unit's cgroup. KillMode= keeps the tree alive if anything fails. /bin/true gets none of the
// service's files and terminals, because opening them for it may truncate or reset them. (systemd.service(5))
const takesOver = `# drover has brought this service from another host, and is handing it to systemd. It removes this file at once.
[Unit]
ConditionPathExists=
AssertPathExists=
ConditionPathExists=%[1]s
StartLimitIntervalSec=0
FailureAction=none
SuccessAction=none
[Service]
Type=forking
PIDFile=%[1]s
ExecCondition=
ExecStartPre=
ExecStart=
ExecStart=+/bin/true
StandardInput=null
StandardOutput=null
StandardError=null
OpenFile=
TTYReset=no
TTYVHangup=no
TTYVTDisallocate=no
ExecStartPost=
ExecReload=
ExecStop=
ExecStopPost=
Restart=no
RestartForceExitStatus=
KillMode=process
`

// takingOver returns takesOver for a unit.
func (s systemd) takingOver(unit string) string {
	return fmt.Sprintf(takesOver, pidFile(unit)) + s.ifMonitor(monitorTakesOver)
}

// pidFile returns the file from which systemd reads the unit's main pid.
func pidFile(unit string) string { return filepath.Join("/run", "drover-"+unit+".pid") }

// nobody is the uid for files that should not belong to root.
const nobody = 65534

// takeOverTime limits how long systemd may take to start a unit with the takesOver drop-in. The unit runs no program,
// but its dependencies may have to start first.
const takeOverTime = 30 * time.Second

// TakeOver implements Manager.
func (s systemd) TakeOver(ctx context.Context, name string, root int) error {
	c, err := connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	u, err := inspectUnit(ctx, c, name)
	switch {
	case err != nil:
		return err
	case u.main == root:
		return nil
	case u.main != 0:
		return errs.New(errs.Conflict, "it runs as process %d", u.main).WithNext("see `systemctl status %s`", name)
	}
	_ = writePidFile(u.pidFile, root) // optional: systemd supervises the tree without it
	if u.placeholder != 0 {
		return replacePlaceholder(ctx, c, u, root)
	}
	file := pidFile(name)
	if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.WriteFile(file, []byte(strconv.Itoa(root)+"\n"), 0o644); err != nil { //nolint:gosec // systemd's other PID files can be read, too
		return err
	}
	if err := os.Chown(file, nobody, nobody); err != nil {
		return err
	}
	if err := u.reload.keepWorking(name, root); err != nil {
		return err
	}
	if err := writeDropIn(dropIn(name), s.takingOver(name)); err != nil {
		return err
	}
	if err := reload(ctx, c); err != nil {
		return err
	}
	mode := cmp.Or(s.ifMonitor("ignore-dependencies"), "replace") // image, networks and volumes exist already
	hasSocket := mode == "replace" && slices.ContainsFunc(u.triggers, func(by string) bool { return filepath.Ext(by) == ".socket" })
	if hasSocket { // its socket unit would take the address from the tree, unless the service is active first
		mode = "ignore-dependencies"
	}
	how, err := startUnit(ctx, c, name, mode)
	if err != nil {
		return err
	}
	if u, err = inspectUnit(ctx, c, name); err == nil && u.main != root {
		err = errs.New(errs.Failed, "its start ended as %q, and its main process is %d", how, u.main).WithNext("see `systemctl status %s`", name)
	}
	if err == nil && hasSocket {
		_, err = c.StartUnitContext(ctx, name, "replace", nil) // this starts only its dependencies
	}
	return err
}

// startUnit starts a unit that runs no program of its own, and returns the result of the start job, such as "done".
func startUnit(ctx context.Context, c *dbus.Conn, name, mode string) (how string, err error) {
	ctx, cancel := context.WithTimeout(ctx, takeOverTime)
	defer cancel()
	ended := make(chan string, 1)
	if _, err := c.StartUnitContext(ctx, name, mode, ended); err != nil {
		return "", err
	}
	select {
	case how = <-ended:
		return how, nil
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// Offer implements Manager.
func (systemd) Offer(ctx context.Context, name string) (Offer, error) {
	c, err := connect(ctx)
	if err != nil {
		return Offer{}, err
	}
	defer c.Close()
	u, err := inspectUnit(ctx, c, name)
	if err != nil || !u.known || u.masked || u.slice == "" {
		return Offer{}, err
	}
	return Offer{
		Cgroup: filepath.Join(slicePath(u.slice), u.name), Runs: u.runs(), Off: !u.boots(ctx, c), Restarts: u.restart != "no",
		Hardening: strings.Join(u.hardening, "\n"), PidFile: u.pidFile,
	}, nil
}

// MayRunIn reports whether systemd could give the service this cgroup, which is below the mount point.
func (s Service) MayRunIn(cgroup string) bool {
	slice := filepath.Base(filepath.Dir(cgroup))
	return cgroup == "/"+s.Name || cgroup == filepath.Join(slicePath(slice), s.Name)
}

// slicePath returns the cgroup of a slice: each dash in its name is a level (systemd.slice(5)).
func slicePath(slice string) string {
	name := strings.TrimSuffix(slice, ".slice")
	if name == "-" {
		return "/"
	}
	path, whole := "/", ""
	for part := range strings.SplitSeq(name, "-") {
		whole += part
		path = filepath.Join(path, whole+".slice")
		whole += "-"
	}
	return path
}
