package local

import (
	"context"
	"os/exec"
	"slices"
	"strings"

	"drover/worker/driver/supervisor"
	"drover/worker/files/inventory"
)

// derived lists the commands that make a host's caches from local files.
var derived = []struct {
	from    inventory.Paths
	command string
}{
	{inventory.PathsOf("/etc/ld.so.conf.d", "/usr/local/lib"), "/sbin/ldconfig"},
	{inventory.PathsOf("/usr/local/share/ca-certificates"), "/usr/sbin/update-ca-certificates"},
}

var unitDirs = inventory.PathsOf("/etc/systemd/system", "/etc/systemd/system.control", "/usr/lib/systemd/system", "/usr/local/lib/systemd/system")

// tellHost makes changed files take effect, where the host would not read them by itself.
func (c *Controller) tellHost(ctx context.Context, changes []installChange) error {
	if c.root != "" {
		return nil
	}
	for _, d := range derived {
		isSource := func(ch installChange) bool {
			at := string(ch.Path)
			return d.from.Covers(at) && (!strings.HasPrefix(at, "/usr/local/lib/") || strings.Contains(at, ".so"))
		}
		if !slices.ContainsFunc(changes, isSource) {
			continue
		}
		if said, err := exec.CommandContext(ctx, d.command).CombinedOutput(); err != nil { //nolint:gosec // a constant
			c.here.Log.Warn("a cache may lack files that have come with a workload", "command", d.command, "error", err, "output", string(said))
		}
	}
	if !supervisor.Booted() || !slices.ContainsFunc(changes, func(ch installChange) bool { return unitDirs.Covers(string(ch.Path)) }) {
		return nil
	}
	units, err := supervisor.OpenUnits(ctx)
	if err != nil {
		return err
	}
	defer units.Close()
	return units.Reload(ctx)
}
