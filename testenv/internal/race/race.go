// Package race holds what all builds with the race detector have in common, and finds its reports on test hosts.
package race

import (
	"os"
	"path/filepath"
	"strings"

	"drover/internal/errs"
)

// Flags returns the go command's flags for a build with the detector, which also needs Env. Builds with the same flags
// share their compiled packages.
func Flags() []string {
	return []string{
		"-race",
		"-tags=netgo,osusergo", // as in a release, which has no C library
		// The arithmetic of SSH's handshakes shares no memory, and checking it would take a third of the time.
		"-gcflags=crypto/internal/fips140/edwards25519/...=-race=false",
		"-gcflags=crypto/internal/fips140/mlkem=-race=false",
		// Each worker indexes the kernel's types at its start, which the detector slows down tenfold.
		"-gcflags=github.com/cilium/ebpf/btf=-race=false",
	}
}

// Env returns the go command's environment for a build with the detector. The packages that Flags exempts would allocate
// through functions that do not tell the detector, which then takes the reuse of freed memory for a race.
func Env() []string { return []string{"CGO_ENABLED=1", "GOEXPERIMENT=nosizespecializedmalloc"} }

// Dir is the folder of a test host that gets the detector's reports, one file for each process.
const Dir = "/var/log/races"

// options is the C source of the detector's settings. They are linked into a program because keepers and other helpers
// start with an empty environment. A process that does not see Dir prints its first report and ends.
const options = `#include <unistd.h>
const char *drover_race_options(void) {
	if (access("` + Dir + `", W_OK) == 0)
		return "atexit_sleep_ms=0 log_path=` + Dir + `/report";
	return "atexit_sleep_ms=0 halt_on_error=1";
}
`

// LinkerFlags returns the linker's flags for a static program that reports to Dir. It writes a C file to source.
func LinkerFlags(source string) (string, error) {
	if err := os.WriteFile(source, []byte(options), 0o644); err != nil {
		return "", errs.New(errs.Failed, "write the race detector's settings: %w", err)
	}
	return `-linkmode external -extldflags '-static -Wl,--defsym=__tsan_default_options=drover_race_options "` + source + `"'`, nil
}

// Collect makes a host's Dir, given by its path on this machine. Processes that start from now on report there.
func Collect(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return os.Chmod(dir, 0o777|os.ModeSticky) // not every process is root's
}

// Reports returns all reports in a folder that Collect has made.
func Reports(dir string) (string, error) {
	files, err := os.ReadDir(dir)
	if err != nil {
		return "", errs.New(errs.Failed, "read the race detector's reports: %w", err)
	}
	var all strings.Builder
	for _, f := range files {
		report, err := os.ReadFile(filepath.Join(dir, f.Name()))
		if err != nil {
			return "", err
		}
		all.WriteString(f.Name() + ":\n" + string(report))
	}
	return all.String(), nil
}
