package address

import (
	"context"
	"regexp"
	"slices"
	"strings"
)

var (
	addressKey = regexp.MustCompile(`^address(es)?[0-9]*$`)
	// backupName matches the files that NetworkManager ignores.
	backupName = regexp.MustCompile(`(~|\.(bak|orig|rej|swp|swpx|rpmnew|dpkg-[a-z]+|nmmeta))$`)
)

var networkManager = manager{
	files: func(h netConfig) []string {
		return slices.DeleteFunc(h.glob("/etc/NetworkManager/system-connections/*"), backupName.MatchString)
	},
	roleOf: func(key string) role {
		switch {
		case addressKey.MatchString(key):
			return assignment
		case key == "dns":
			return server
		}
		return unknownRole
	},
	inCharge: func(h netConfig, ctx context.Context, link configuredLink, file string) bool {
		return h.profileOf(ctx, link) == file
	},
	reload: netConfig.reapply,
}

// profileOf returns the file of the profile that is active on a link, or "".
func (h netConfig) profileOf(ctx context.Context, link configuredLink) string {
	if !h.exists("/run/NetworkManager") {
		return ""
	}
	active, _ := run(ctx, "nmcli", "--escape", "no", "--get-values", "DEVICE,FILENAME", "connection", "show", "--active") // it may not run
	for line := range strings.Lines(active) {
		if file, is := strings.CutPrefix(line, link.Name+":"); is {
			return strings.TrimSpace(file)
		}
	}
	return ""
}

func (h netConfig) reapply(ctx context.Context, link configuredLink) error {
	if !strings.HasPrefix(h.profileOf(ctx, link), "/etc/") {
		return nil
	}
	if _, err := run(ctx, "nmcli", "connection", "reload"); err != nil {
		return err
	}
	findDevice := []string{"nmcli", "--get-values", "GENERAL.DBUS-PATH", "device", "show", link.Name}
	device, err := run(ctx, findDevice...)
	if err != nil {
		return err
	}
	// nmcli device reapply cannot pass the flag, and would remove the addresses of services.
	const bus, preserveExternalIP = "org.freedesktop.NetworkManager", "1"
	if _, err := run(ctx, "busctl", "call", bus, device, bus+".Device", "Reapply", "a{sa{sv}}tu", "0", "0", preserveExternalIP); err != nil {
		return err
	}
	_, err = run(ctx, findDevice...) // it changes the link after its reply, and before it answers a new client
	return err
}
