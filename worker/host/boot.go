// Package host knows two things about the machine that a worker runs on: which boot this is (boot.go), and what has been
// changed behind the worker's back (drift.go). The packages below it have its accounts, mounts, packages and priorities.
package host

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"drover/internal/durable"
	"drover/internal/wait"
	"drover/worker/driver/supervisor"
)

// This file tells one boot of a host from another. A soft reboot of systemd counts as one: it ends the processes,
// although the kernel, its boot id and /run stay.

// Boot identifies a boot.
type Boot struct {
	Kernel string `json:"kernel"` // the kernel's boot id, "" if it does not tell
	// Soft counts the soft reboots that workers have noticed under that kernel. Earlier ones do not count, so an upgrade
	// from a release that ignores them does not look like a reboot.
	Soft int `json:"soft,omitempty"`
}

// ID returns the boot's id for the coordinators. It begins with the kernel's.
func (b Boot) ID() string {
	if b.Soft == 0 {
		return b.Kernel
	}
	return b.Kernel + "+" + strconv.Itoa(b.Soft)
}

// note is what a worker leaves for the next one in its run directory.
type note struct {
	Boot
	Userspace supervisor.Userspace `json:"userspace"`
}

// after returns the note that follows n, given what the kernel and systemd say now.
func (n note) after(kernel string, now supervisor.Userspace) note {
	switch {
	case n.Kernel != kernel:
		n = note{Boot: Boot{Kernel: kernel}}
	case now.Follows(n.Userspace):
		n.Soft++
	}
	if now != (supervisor.Userspace{}) {
		n.Userspace = now
	}
	return n
}

// askWithin bounds the wait for systemd, which does not answer while it executes itself again.
const askWithin = 10 * time.Second

// CurrentBoot returns the present boot, and notes it in the worker's run directory.
func CurrentBoot(runDir string, log *slog.Logger) Boot {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // without it, no boot is told from another
	kernel := strings.TrimSpace(string(id))
	if !supervisor.Booted() {
		return Boot{Kernel: kernel}
	}
	var last note
	file := filepath.Join(runDir, "boot.json")
	if text, err := os.ReadFile(file); err == nil && json.Unmarshal(text, &last) != nil {
		last = note{}
	}
	ctx, cancel := context.WithTimeout(context.Background(), askWithin)
	defer cancel()
	now, unknown := supervisor.UserspaceNow(ctx)
	for unknown != nil && os.Geteuid() == 0 && wait.Sleep(ctx, 200*time.Millisecond) { // only root may ask
		now, unknown = supervisor.UserspaceNow(ctx)
	}
	next := last.after(kernel, now)
	text, err := json.Marshal(next)
	if err == nil && next != last {
		err = errors.Join(os.MkdirAll(runDir, 0o700), durable.Replace(file, text))
	}
	if err := errors.Join(unknown, err, supervisor.ExpireTokensAtBoot()); err != nil {
		log.Warn("a soft reboot of this host may not be taken for a reboot", "error", err)
	}
	return next.Boot
}
