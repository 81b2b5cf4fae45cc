package supervisor

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// withoutCommands is a drop-in under which a service runs none of its own commands, and no process of it gets a signal
// that it could act on.
const withoutCommands = `# drover is switching this unit without touching its containers. It removes this file at once.
[Unit]
StartLimitIntervalSec=0
[Service]
ExecCondition=
ExecStartPre=
ExecStart=
ExecStartPost=
ExecStop=
ExecStopPost=
PIDFile=
Restart=no
KillMode=control-group
KillSignal=SIGKILL
SuccessExitStatus=SIGKILL
`

func quietDropIn(unit string) string {
	return filepath.Join("/run/systemd/system", unit+".d", "zz-drover-quiet.conf")
}

// SetActiveQuietly starts or stops a service without running its commands. A start runs the line main in their place,
// unless that is "".
func (u Units) SetActiveQuietly(ctx context.Context, name string, active bool, main string) (err error) {
	text := withoutCommands + "Type=simple\nExecStart=" + main + "\n"
	if main == "" {
		text = withoutCommands + "Type=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\n"
	}
	defer func() { err = cmp.Or(err, u.EndQuiet(context.WithoutCancel(ctx), name)) }()
	if err := cmp.Or(writeDropIn(quietDropIn(name), text), u.Reload(ctx)); err != nil {
		return err
	}
	return u.SetActive(ctx, name, active)
}

// EndQuiet gives a service its commands back, if SetActiveQuietly was interrupted.
func (u Units) EndQuiet(ctx context.Context, name string) error {
	dir := filepath.Dir(quietDropIn(name))
	if !exists(dir) {
		return nil
	}
	if err := cmp.Or(os.RemoveAll(quietDropIn(name)), u.Reload(ctx)); err != nil {
		return err
	}
	_ = os.Remove(dir) // unless it has others; last, so that no crash skips the reload
	return nil
}

// LocalServices returns the loaded services that an administrator has written, or whose commands have a certain word.
func (u Units) LocalServices(ctx context.Context, word string) ([]string, error) {
	all, err := u.List(ctx, "loaded", "*.service")
	return slices.DeleteFunc(all, func(name string) bool {
		template, _, _ := strings.Cut(name, "@")
		isLocal := exists(filepath.Join(units, name)) || exists(filepath.Join(units, template+"@.service"))
		return strings.HasPrefix(name, "drover-") || strings.HasPrefix(name, "systemd-") || !isLocal && !strings.Contains(unitText(name), word)
	}), err
}
