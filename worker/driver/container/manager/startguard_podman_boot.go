package manager

import (
	"errors"
	"os"
	"path/filepath"
	"sync"

	"drover/internal/durable"
)

// At a boot, podman-restart.service starts all containers with `--restart always` in one command, which exits with 125
// if one of them is blocked. systemd would then end the unit's processes, among them the other containers' monitors.

const bootDropInText = `# drover blocks a protected container at each boot, until the cluster has confirmed its owner. If this unit failed for
# that, systemd would kill the monitors of all containers that it has started. If drover is gone, remove this file.
[Service]
SuccessExitStatus=125
`

const bootDropInDir = "/etc/systemd/system/podman-restart.service.d"

// bootDropInMu keeps the removal of the empty directory from coming between its creation and another container's file.
var bootDropInMu sync.Mutex

func bootDropIn(id string) string { return filepath.Join(bootDropInDir, "drover-"+id+".conf") }

// lacksBootDropIn reports whether c needs the drop-in, and it is missing or changed.
func lacksBootDropIn(c Container) bool {
	if c.Manager != "" { // only podman's have none
		return false
	}
	has, _ := os.ReadFile(bootDropIn(c.ID)) // what cannot be read is not intact
	return string(has) != bootDropInText
}

// writeBootDropIn keeps a boot that blocks c from harming other containers.
func writeBootDropIn(c Container) error {
	if !lacksBootDropIn(c) {
		return nil
	}
	bootDropInMu.Lock()
	defer bootDropInMu.Unlock()
	if err := os.MkdirAll(bootDropInDir, 0o755); err != nil {
		return err
	}
	return errors.Join(durable.ReplaceShared(bootDropIn(c.ID), []byte(bootDropInText), 0o644), durable.Sync(filepath.Dir(bootDropInDir)))
}

func removeBootDropIn(id string) error {
	bootDropInMu.Lock()
	defer bootDropInMu.Unlock()
	if !Exists(bootDropIn(id)) {
		return nil
	}
	err := remove(bootDropIn(id))
	_ = os.Remove(bootDropInDir) // it stays if it has other files
	return err
}
