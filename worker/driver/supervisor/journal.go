package supervisor

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"drover/internal/linux/proc"
)

// JournalStream is where systemd's journal takes the output of services.
const JournalStream = "/run/systemd/journal/stdout"

// JournalGreeting returns the header for a process's journal stream, as systemd sends it for a service
// (connect_logger_as in src/core/exec-invoke.c). It names the service, so that `journalctl --unit` finds the output.
func JournalGreeting(ctx context.Context, pid int) string {
	const info = 6 | 3<<3 // syslog(3): LOG_INFO, LOG_DAEMON
	identifier, unit, priority, prefix, console := "", "", int32(info), true, false
	if p, err := proc.Stat(pid); err == nil {
		identifier = p.Comm
	}
	if c, err := connect(ctx); err == nil {
		defer c.Close()
		unit, _ = c.GetUnitNameByPID(ctx, uint32(pid)) //nolint:gosec // a pid is positive
		if service, err := c.GetUnitTypePropertiesContext(ctx, unit, "Service"); err == nil {
			if path := commandOf(service["ExecStart"]); path != "" {
				identifier = filepath.Base(path)
			}
			if own, _ := service["SyslogIdentifier"].(string); own != "" {
				identifier = own
			}
			priority, _ = service["SyslogPriority"].(int32)
			prefix, _ = service["SyslogLevelPrefix"].(bool)
			output, _ := service["StandardOutput"].(string)
			console = strings.HasSuffix(output, "+console")
		}
	}
	one := map[bool]int{true: 1}
	return fmt.Sprintf("%s\n%s\n%d\n%d\n0\n0\n%d\n", identifier, unit, priority, one[prefix], one[console])
}

// commandOf returns the program of a unit's ExecStart= property, "" if it has none.
func commandOf(property any) string {
	commands, _ := property.([][]any)
	if len(commands) == 0 || len(commands[0]) == 0 {
		return ""
	}
	path, _ := commands[0][0].(string)
	return path
}
