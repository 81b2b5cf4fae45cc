package accounts

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// inDirectory reports whether a directory service, such as LDAP, may have a name that the host's files lack. An entry in the
// files would hide that account, and give its name to somebody else. table is "passwd" or "group".
func inDirectory(root, table, name string) bool {
	const within, notFound = 5 * time.Second, 2
	if !hasDirectory(root, table) {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	var exit *exec.ExitError
	err := exec.CommandContext(ctx, root+"/usr/bin/getent", "--", table, name).Run() //nolint:gosec // the name is no option
	return !errors.As(err, &exit) || exit.ExitCode() != notFound
}

// hasDirectory reports whether a table has other sources than the host itself.
func hasDirectory(root, table string) bool {
	text, _ := os.ReadFile(root + "/etc/nsswitch.conf") // without it, only the files count
	for line := range strings.Lines(string(text)) {
		line, _, _ = strings.Cut(line, "#")
		if sources, isTables := strings.CutPrefix(strings.TrimSpace(line), table+":"); isTables {
			return slices.ContainsFunc(strings.Fields(sources), func(source string) bool {
				return !slices.Contains([]string{"files", "systemd", "compat"}, source) && !strings.ContainsAny(source, "[=]")
			})
		}
	}
	return false
}
