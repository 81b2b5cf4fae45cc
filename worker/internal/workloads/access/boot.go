package access

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/worker/internal/files"
	"drover/worker/internal/network/firewall"
	"drover/worker/internal/supervisor"
)

// A boot may start a service before the worker, or without it. So a unit enforces the closures first. They are in /etc, because
// the worker's state may be on a disk that is mounted later.

// HelperName is the first argument with which that unit runs drover.
const HelperName = "close-ports"

const bootFile, bootUnit = "/etc/drover-access.json", "drover-access.service"

const bootUnitText = `# drover writes and removes this unit.
[Unit]
Description=Keep the ports of moved services closed
DefaultDependencies=no
After=local-fs.target nftables.service netfilter-persistent.service ufw.service
Before=sysinit.target network-pre.target
Wants=network-pre.target
[Service]
Type=oneshot
ExecStart=%q ` + HelperName + "\n"

// keepForBoot makes the next boots enforce these closures, and no others.
func keepForBoot(all firewall.Closures) error {
	if len(all) == 0 || !supervisor.Booted() {
		err := supervisor.RunEarlyAtBoot(bootUnit, "")
		if err != nil || !files.Exists(bootFile) {
			return err
		}
		return os.Remove(bootFile)
	}
	program, err := os.Executable()
	text, failed := json.Marshal(all)
	if err = errors.Join(err, failed); err == nil {
		err = durable.Replace(bootFile, text)
	}
	if err == nil {
		err = supervisor.RunEarlyAtBoot(bootUnit, fmt.Sprintf(bootUnitText, program))
	}
	return errs.WrapAs(errs.Failed, err, "keep ports closed at the next boot")
}

// Main enforces the closures at a boot, and returns an exit code.
func Main() int {
	var all firewall.Closures
	text, err := os.ReadFile(bootFile)
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	if err == nil {
		err = firewall.Enforce(all)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "cannot close the ports of moved services:", err)
		return 1
	}
	return 0
}
