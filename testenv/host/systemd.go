package host

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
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
	if err := prepareFirstBoot(); err != nil {
		return fmt.Errorf("choose the services of the first boot: %w", err)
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
// units of its own set kernel parameters, load modules, register formats of programs and mount the kernel's debugging
// file systems.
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
		"systemd-modules-load.service", "modprobe@.service", "systemd-binfmt.service", "proc-sys-fs-binfmt_misc.automount",
		"sys-kernel-debug.mount", "sys-kernel-tracing.mount", "sys-kernel-config.mount", "sys-fs-fuse-connections.mount",
	} {
		if err := os.Symlink("/dev/null", filepath.Join(masks, unit)); err != nil {
			return err
		}
	}
	// applySysctls covers the files that the packages have at the boot, and this the files of anybody else.
	dropIns := filepath.Join(masks, "systemd-sysctl.service.d")
	if err := os.Mkdir(dropIns, 0o755); err != nil {
		return err
	}
	const networkOnly = "[Service]\nExecStart=\nExecStart=/usr/lib/systemd/systemd-sysctl --prefix=/net\n"
	return os.WriteFile(filepath.Join(dropIns, "testbed.conf"), []byte(networkOnly), 0o644)
}

// sampleServers are the servers that Debian's packages enable, and that a real host has only if it is meant to run them.
// Tests configure and start those that they want, and the others' ports are free.
var sampleServers = []string{
	"apache-htcacheclean", "apache2", "bird", "containerd", "docker", "mariadb", "memcached", "nginx", "postgresql", "prometheus",
	"rabbitmq-server", "redis-server", "ssh", "sssd",
}

// prepareFirstBoot disables the sample servers, and enables nftables.service unless the host has another firewall.
func prepareFirstBoot() error {
	if id, err := os.ReadFile("/etc/machine-id"); err == nil && len(id) > 1 {
		return nil // it has booted before: what is enabled now was enabled on purpose
	}
	for _, name := range sampleServers {
		if err := os.RemoveAll("/etc/systemd/system/multi-user.target.wants/" + name + ".service"); err != nil {
			return err
		}
	}
	if !slices.ContainsFunc([]string{"/usr/sbin/ufw", "/usr/sbin/firewalld"}, exists) {
		err := os.Symlink("/usr/lib/systemd/system/nftables.service", "/etc/systemd/system/sysinit.target.wants/nftables.service")
		if err := errs.Except(err, fs.ErrExist); err != nil {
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

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}

// startSystemd lets a host that has its cable boot, and returns when it has.
func (h *Host) startSystemd(ctx context.Context) error {
	if _, err := h.life.WriteString("\n"); err != nil {
		return fmt.Errorf("start systemd: %w", err)
	}
	for {
		state, err := h.Run(ctx, "systemctl", "is-system-running", "--wait") // fails until systemd listens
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
