package supervisor

import (
	"context"
	"os"
	"strconv"
	"strings"
)

// Userspace identifies what systemd has started since the last boot or soft reboot. The zero value is unknown.
type Userspace struct {
	// Counted says that systemd counts its SoftReboots, as it does from version 256.
	Counted     bool   `json:"counted,omitempty"`
	SoftReboots uint32 `json:"soft_reboots,omitempty"`
	// Began is when sysinit.target was reached, in microseconds of the monotonic clock.
	Began uint64 `json:"began,omitempty"`
}

// Follows reports whether a soft reboot lies between an earlier Userspace of the same kernel and u.
func (u Userspace) Follows(earlier Userspace) bool {
	if u.Counted && earlier.Counted {
		return u.SoftReboots != earlier.SoftReboots
	}
	return u.Began != 0 && earlier.Began != 0 && u.Began != earlier.Began
}

// UserspaceNow asks systemd for the present Userspace.
func UserspaceNow(ctx context.Context) (u Userspace, err error) {
	c, err := connect(ctx)
	if err != nil {
		return u, err
	}
	defer c.Close()
	began, err := c.GetUnitPropertyContext(ctx, "sysinit.target", "ActiveEnterTimestampMonotonic")
	if err != nil {
		return u, err
	}
	u.Began, _ = began.Value.Value().(uint64)
	text, _ := c.GetManagerPropertyContext(ctx, "SoftRebootsCount") // such as "@u 1"; an older systemd has no such property
	if n, err := strconv.ParseUint(strings.TrimPrefix(text, "@u "), 10, 32); err == nil {
		u.Counted, u.SoftReboots = true, uint32(n)
	}
	return u, nil
}

// tokenRules removes the files that let a service start in one boot only (tmpfiles.d(5)).
const (
	tokenRulesFile = "/run/tmpfiles.d/drover.conf"
	tokenRules     = `# A soft reboot keeps /run. These files let a service of drover's start until the next boot, soft or not.
r! /run/drover-*.this-boot
r! /run/drover-*.may-start
r! /run/drover-*.restart-cancelled
`
)

// ExpireTokensAtBoot makes a soft reboot keep pinned services from starting, as a reboot does by emptying /run.
func ExpireTokensAtBoot() error {
	if has, err := os.ReadFile(tokenRulesFile); err == nil && string(has) == tokenRules {
		return nil
	}
	return writeWhole(tokenRulesFile, tokenRules, 0o644)
}
