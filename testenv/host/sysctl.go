package host

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"drover/internal/errs"
)

// applySysctls sets those of Debian's kernel parameters that belong to a network namespace. All others would change the
// machine. Copies of the packages' files without them therefore go to /run/sysctl.d, where they replace the originals
// for systemd and for `sysctl --system` too.
func applySysctls(plan) error {
	const copies = "/run/sysctl.d"
	if err := os.MkdirAll(copies, 0o755); err != nil {
		return err
	}
	files, _ := filepath.Glob("/usr/lib/sysctl.d/*.conf") // the pattern is valid
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(copies, filepath.Base(file)), []byte(networkSysctls(string(text))), 0o644); err != nil {
			return err
		}
	}
	if out, err := exec.Command("/usr/lib/systemd/systemd-sysctl", "--prefix=/net").CombinedOutput(); err != nil {
		return fmt.Errorf("systemd-sysctl: %w: %s", err, out)
	}
	// Debian's kernels have Multipath TCP on, and Go's listeners then use it. Others turn it off in each new namespace.
	return errs.Except(os.WriteFile("/proc/sys/net/mptcp/enabled", []byte("1"), 0), fs.ErrNotExist)
}

// networkSysctls returns the lines of a file in sysctl.d that are about the network. The kernel shows a network namespace
// only those parameters as writable that are its own.
func networkSysctls(text string) string {
	var kept strings.Builder
	for line := range strings.Lines(text) {
		if key := strings.TrimLeft(line, " \t-/"); strings.HasPrefix(key, "net.") || strings.HasPrefix(key, "net/") {
			kept.WriteString(line)
		}
	}
	return kept.String()
}
