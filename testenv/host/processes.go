package host

import (
	"fmt"
	"os"
	"regexp"
	"strings"
)

// Pids returns the machine's pids of the host's processes, except its first.
func (h *Host) Pids() []int { return h.pids() }

// Processes returns the machine's pids of the host's processes whose space-separated command line matches. The caller
// can signal them without starting anything in the host.
func (h *Host) Processes(commandLine *regexp.Regexp) (pids []int) {
	for _, pid := range h.pids() {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		if err == nil && commandLine.MatchString(strings.TrimSpace(strings.ReplaceAll(string(text), "\x00", " "))) {
			pids = append(pids, pid)
		}
	}
	return pids
}
