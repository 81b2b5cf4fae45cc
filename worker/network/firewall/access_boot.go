package firewall

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/worker/driver/supervisor"
	"drover/worker/files"
	"drover/worker/resources"
)

// A boot may start a service before the worker, or without it. So a unit enforces the closures first. They are in /etc, because
// the worker's state may be on a disk that is mounted later. nftables.service removes all tables when it loads its rules, so
// it then enforces them too.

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

const (
	flushingUnit, dropInName = "nftables.service", "access"
	afterFlushText           = "# drover writes and removes this file.\n[Service]\nExecStartPost=-%[1]q " + HelperName + "\nExecReload=-%[1]q " + HelperName + "\n"
)

// keepForBoot makes the next boots and reloads enforce these closures, and no others.
func keepForBoot(all Closures) error {
	ctx, cancel := context.WithTimeout(context.Background(), resources.EndTime)
	defer cancel()
	if len(all) == 0 || !supervisor.Booted() {
		err := errors.Join(supervisor.RunEarlyAtBoot(bootUnit, ""), supervisor.Extend(ctx, flushingUnit, dropInName, ""))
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
	if err == nil {
		err = supervisor.Extend(ctx, flushingUnit, dropInName, fmt.Sprintf(afterFlushText, program))
	}
	return errs.WrapAs(errs.Failed, err, "keep ports closed at the next boot")
}

// Main enforces the closures without the worker, and returns an exit code.
func Main() int {
	var all Closures
	text, err := os.ReadFile(bootFile)
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	if err == nil {
		err = enforce(all)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "cannot close the ports of moved services:", err)
		return 1
	}
	return 0
}
