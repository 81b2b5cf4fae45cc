package doctor

import (
	"context"
	"os"
	"slices"
	"strings"

	"drover/engine"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/driver/supervisor"
)

// logPaths are where a host's journal listens for datagrams, as syslog(3) and sd_journal_send(3) send them.
var logPaths = []string{"/run/systemd/journal/dev-log", "/run/systemd/journal/socket", "/dev/log"}

// notifyPath is where systemd listens for sd_notify(3). Some programs keep their socket to it.
const notifyPath = "/run/systemd/notify"

// noteLogSocket notes a socket of the tree, by its name "socket:[inode]", that is connected to the journal or systemd. Only
// trees in the host's own namespaces are sure to find the same service at the same path on another host.
func (src *socketsSource) noteLogSocket(ctx context.Context, name string, pid int, peer string) {
	if src.tree.Spec.Traits().Sandboxed {
		return
	}
	o := engine.Outlet{Inode: inodeOf(name), Path: peer}
	switch {
	case peer == supervisor.JournalStream:
		o.Greeting = supervisor.JournalGreeting(ctx, pid)
	case !slices.Contains(logPaths, peer) && peer != notifyPath:
		return
	}
	src.LogSockets = append(src.LogSockets, o)
}

// CheckLogSockets says on the target where the tree's log will go.
func (dst *socketsTarget) CheckLogSockets(f *check.Findings, inv workerapi.Inventory) {
	var missing []string
	for _, o := range inv.Options.Outlets {
		if !dst.logSockets[o.Path] && !slices.Contains(missing, o.Path) {
			missing = append(missing, o.Path)
		}
	}
	switch {
	case slices.Contains(missing, notifyPath):
		f.Refuse("journal", "choose a target with systemd", "the service reports to systemd, which does not run on this host")
	case len(missing) > 0:
		f.Refuse("journal", "start the log service here: systemctl start systemd-journald", "the service logs to %s, and nothing listens there on this host", strings.Join(missing, ", "))
	case len(inv.Options.Outlets) > 0:
		f.OK("journal", "from its first instruction here on, the service logs to this host's journal")
	}
}

func isSocket(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode()&os.ModeSocket != 0
}
