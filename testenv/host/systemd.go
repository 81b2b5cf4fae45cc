package host

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// becomeSystemd makes this process systemd, once the owner has plugged the host's cable in. Systemd knows nothing of
// the life pipe: the kernel kills it, and with it the host, when the owner dies.
func becomeSystemd() error {
	if err := unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0); err != nil {
		return err
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SHARED, ""); err != nil { // systemd does that, but not in a container
		return fmt.Errorf("share the mounts: %w", err)
	}
	if err := protectMachine(); err != nil {
		return fmt.Errorf("protect the machine's settings: %w", err)
	}
	if err := startNothingByItself(); err != nil {
		return fmt.Errorf("disable services: %w", err)
	}
	if err := reportReady(); err != nil {
		return err
	}
	life := os.NewFile(lifeFd, "life")
	if n, err := life.Read(make([]byte, 1)); n == 0 {
		return fmt.Errorf("the owner is gone: %w", err)
	}
	if err := life.Close(); err != nil {
		return err
	}
	return syscall.Exec("/usr/lib/systemd/systemd", []string{"systemd"}, []string{"PATH=" + Path, "LANG=C.UTF-8", "container=drover-testbed"})
}

// protectMachine keeps systemd from changing what the host shares with the machine: it raises two limits itself, and
// units of its own set kernel parameters, load modules and mount the kernel's debugging file systems.
func protectMachine() error {
	for _, limit := range []string{"/proc/sys/fs/file-max", "/proc/sys/fs/nr_open"} {
		if err := unix.Mount(limit, limit, "", unix.MS_BIND, ""); err != nil {
			return err
		}
		if err := unix.Mount("", limit, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, ""); err != nil {
			return err
		}
	}
	const masks = "/run/systemd/system"
	if err := os.MkdirAll(masks, 0o755); err != nil {
		return err
	}
	for _, unit := range []string{
		"systemd-sysctl.service", "systemd-modules-load.service", "modprobe@.service",
		"sys-kernel-debug.mount", "sys-kernel-tracing.mount", "sys-kernel-config.mount", "sys-fs-fuse-connections.mount",
	} {
		if err := os.Symlink("/dev/null", filepath.Join(masks, unit)); err != nil {
			return err
		}
	}
	return nil
}

// startNothingByItself disables, before a host's first boot, the services and timers that Debian's packages have
// enabled: tests start those that they want, and the others' ports are free.
func startNothingByItself() error {
	if id, err := os.ReadFile("/etc/machine-id"); err == nil && len(id) > 1 {
		return nil // it has booted before: what is enabled now was enabled on purpose
	}
	for _, target := range []string{"multi-user", "timers", "getty"} {
		if err := os.RemoveAll("/etc/systemd/system/" + target + ".target.wants"); err != nil {
			return err
		}
	}
	for _, file := range []string{"/etc/.updated", "/var/.updated"} { // spares the first boot what the packages have done already
		if err := os.WriteFile(file, nil, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// startSystemd lets a host that has its cable boot, and returns when it has.
func (h *Host) startSystemd(ctx context.Context) error {
	if _, err := h.life.WriteString("\n"); err != nil {
		return fmt.Errorf("start systemd: %w", err)
	}
	for {
		state, err := h.Run(ctx, "systemctl", "is-system-running")
		state = strings.TrimSpace(state)
		if state == "running" || state == "degraded" { // degraded: a unit has failed, which is the caller's to judge
			return nil
		}
		if pauseFor(ctx, costlyPause) != nil {
			return fmt.Errorf("wait for systemd, which is %q: %w", state, err)
		}
	}
}

// Journal returns the end of what systemd and its units have logged since the host's boot; "" on a host without
// systemd.
func (h *Host) Journal() string {
	if !h.Options.Systemd {
		return ""
	}
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	text, err := h.Run(ctx, "journalctl", "--boot", "--lines=500", "--no-pager")
	if err != nil {
		return err.Error()
	}
	return text
}
