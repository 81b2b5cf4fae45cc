package supervisor

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"drover/internal/linux/proc"
)

// A service of Type=notify-reload confirms a reload with the time of its monotonic clock, and systemd ignores a time
// before its own request (systemd.service(5)). A moved tree keeps its clock, which may be days behind the host's.
// Advancing it would end all of the tree's timeouts at once. So systemd is told to send the signal without waiting for
// that confirmation, for as long as this tree lives.

// reloadsBySignal is the drop-in that makes systemd reload a Type=notify-reload service by sending the signal, without
// waiting for confirmation. It removes itself when the service ends. ($$ is a literal dollar sign.)
const reloadsBySignal = `# drover has brought this service from a host whose monotonic clock was behind, so systemd would ignore its RELOADING=1.
# This file is removed when the service ends.
[Service]
Type=notify
ExecReload=+/bin/sh -c 'kill -%d $$MAINPID'
ExecStopPost=-+/bin/sh -c 'rm -f "$$0" && systemctl daemon-reload' '%s'
`

// reloadDropIn returns the path of reloadsBySignal. It sorts before dropIn, which overrides it.
func reloadDropIn(unit string) string {
	return filepath.Join("/run/systemd/system", unit+".d", "zz-drover-clock.conf")
}

// reloading is how systemd reloads a service.
type reloading struct {
	signal    int32    // 0 unless the service is of Type=notify-reload
	truncates []string // the settings of streams that each command of the unit would empty
}

func reloadingOf(service map[string]any) (r reloading) {
	if service["Type"] == "notify-reload" {
		r.signal, _ = service["ReloadSignal"].(int32)
	}
	for _, stream := range []string{"StandardOutput", "StandardError"} {
		if service[stream] == "truncate" {
			r.truncates = append(r.truncates, stream)
		}
	}
	return r
}

// keepWorking keeps `systemctl reload` working after a move. It writes reloadsBySignal if the unit is of
// Type=notify-reload and the monotonic clock of process root is behind the host's.
func (r reloading) keepWorking(unit string, root int) error {
	if r.signal == 0 || proc.ClockOffset(root, "monotonic") >= proc.ClockOffset(1, "monotonic") {
		return nil
	}
	path := reloadDropIn(unit)
	text := fmt.Sprintf(reloadsBySignal, r.signal, strings.ReplaceAll(path, `\`, `\\`))
	for _, stream := range r.truncates {
		text += stream + "=journal\n" // only for commands: the tree has its files open
	}
	return writeDropIn(path, text)
}

// dropReloading removes reloadsBySignal from a unit without a main process, and reports whether it was there. The file
// outlasts a tree that has moved on, because a disarmed unit runs no ExecStopPost=.
func dropReloading(name string, u unit) bool {
	path := reloadDropIn(name)
	if u.main != 0 || os.Remove(path) != nil {
		return false
	}
	_ = os.Remove(filepath.Dir(path)) // unless others have a drop-in there
	return true
}
