package address

import (
	"context"
	"io/fs"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"drover/internal/durable"
	"drover/internal/errs"
)

// manager is a program that configures links.
type manager struct {
	// files lists its configuration.
	files func(netConfig) []string
	// roleOf says what a line with that key does with an address.
	roleOf func(key string) role
	// inCharge reports whether it has configured a link by way of that file.
	inCharge func(h netConfig, ctx context.Context, link configuredLink, file string) bool
	// reload has it read its files again, if it runs.
	reload func(h netConfig, ctx context.Context, link configuredLink) error
}

var managers = []manager{ifupdown, networkd, networkManager}

// netConfig is where the files are.
type netConfig struct {
	Root string // "/" outside tests
}

// configuredLink is a network interface.
type configuredLink struct {
	Name  string
	Index int
}

// foreign are the files that may set addresses, and that are never changed.
var foreign = []string{
	"/etc/network/if-*.d/*", "/etc/rc.local", "/etc/dhcpcd.conf", "/etc/NetworkManager/dispatcher.d/*", "/etc/networkd-dispatcher/*/*",
}

var netplan = []string{"/etc/netplan/*.yaml", "/run/netplan/*.yaml", "/usr/lib/netplan/*.yaml"}

// generated matches the comments by which programs claim a file.
var generated = regexp.MustCompile(`(?im)^\s*[#;].*(ansible managed|managed by|do not (edit|modify)|cloud-init|datasource)`)

// Assigns reports whether a file of the managers, or of netplan, gives the host an address.
func (h netConfig) Assigns(address netip.Addr) bool {
	for _, m := range managers {
		for _, file := range m.files(h) {
			if assigns(mentionsIn(h.read(file), address, m.roleOf)) {
				return true
			}
		}
	}
	return h.firstWith(netplan, address) != ""
}

// Check returns the files that Replace would change. It refuses unless the host would then boot with to in place of from.
func (h netConfig) Check(ctx context.Context, link configuredLink, from, to netip.Addr) (files []string, err error) {
	if file := h.firstWith(netplan, from); file != "" {
		return nil, errs.New(errs.Refused, "netplan sets %s, in %s, and writes the network's files anew at each boot", from, file).
			WithNext("copy its files from /run/systemd/network to /etc/systemd/network, and remove those in /etc/netplan")
	}
	if file := h.firstWith(foreign, from); file != "" {
		return nil, errs.New(errs.Refused, "%s names %s, and drover cannot tell what for", file, from).
			WithNext("take the address out of that file, and repeat the command")
	}
	isManaged := false
	for _, m := range managers {
		for _, file := range m.files(h) {
			found, err := h.checkFile(m, file, from, to)
			if err != nil {
				return nil, err
			}
			if slices.ContainsFunc(found, mention.changes) {
				files = append(files, file)
			}
			isManaged = isManaged || assigns(found) && m.inCharge(h, ctx, link, file)
		}
	}
	if !isManaged {
		return nil, errs.New(errs.Refused, "%s has not got %s from a file of ifupdown, systemd-networkd or NetworkManager", link.Name, from).
			WithNext("configure it statically with one of those")
	}
	return files, nil
}

// checkFile returns the mentions of from in a manager's file, or refuses the file.
func (h netConfig) checkFile(m manager, file string, from, to netip.Addr) ([]mention, error) {
	text := h.read(file)
	for _, at := range mentionsIn(text, to, m.roleOf) {
		if at.role != server {
			return nil, errs.New(errs.Refused, "%s names %s already, in line %d", file, to, at.line).WithNext("choose another spare")
		}
	}
	found := mentionsIn(text, from, m.roleOf)
	for _, at := range found {
		if at.role == unknownRole {
			return nil, errs.New(errs.Refused, "line %d of %s names %s, and drover cannot tell what for", at.line, file, from).
				WithNext("take the address out of that line, and repeat the command")
		}
	}
	switch {
	case !slices.ContainsFunc(found, mention.changes):
	case !strings.HasPrefix(h.resolve(file), "/etc/"):
		return nil, errs.New(errs.Refused, "%s sets %s, and a boot or an upgrade writes that file anew", h.resolve(file), from).
			WithNext("configure the address in a file below /etc instead")
	case h.cloudInitConfigures() && (strings.Contains(file, "cloud-init") || generated.MatchString(text)):
		return nil, errs.New(errs.Refused, "cloud-init writes %s anew at a boot", file).
			WithNext("put the line 'network: {config: disabled}' into /etc/cloud/cloud.cfg.d/99-network.cfg, and delete the file's comment")
	case generated.MatchString(text):
		return nil, errs.New(errs.Refused, "a comment in %s says that a program writes the file, which would bring %s back", file, from).
			WithNext("stop that program from doing so, and delete the comment")
	}
	return found, nil
}

var networkDisabled = regexp.MustCompile(`(?m)^network:[\s{]*config:\s*["']?disabled`)

func (h netConfig) cloudInitConfigures() bool {
	if !h.exists("/etc/cloud/cloud.cfg") || h.exists("/etc/cloud/cloud-init.disabled") {
		return false
	}
	return !slices.ContainsFunc(h.glob("/etc/cloud/cloud.cfg", "/etc/cloud/cloud.cfg.d/*.cfg"), func(file string) bool {
		return networkDisabled.MatchString(h.read(file))
	})
}

// Replace writes to in place of from. It replaces each file atomically, and may be repeated.
func (h netConfig) Replace(from, to netip.Addr) error {
	for _, m := range managers {
		for _, file := range m.files(h) {
			text := h.read(file)
			if changed := replaced(text, mentionsIn(text, from, m.roleOf), to); changed != text {
				if err := durable.Rewrite(h.path(h.resolve(file)), []byte(changed)); err != nil {
					return errs.New(errs.Failed, "change %s: %w", file, err)
				}
			}
		}
	}
	return nil
}

// Reload has the managers that run read their files again, without taking the link down. held is an address that is not in
// the files, and that they must leave alone.
func (h netConfig) Reload(ctx context.Context, link configuredLink, held netip.Addr) error {
	if err := h.keepForeign(link.Index, held); err != nil {
		return err
	}
	for _, m := range managers {
		if err := m.reload(h, ctx, link); err != nil {
			return err
		}
	}
	return nil
}

// firstWith returns the first file that matches a pattern and mentions an address, or "".
func (h netConfig) firstWith(patterns []string, address netip.Addr) string {
	for _, file := range h.glob(patterns...) {
		if len(mentionsIn(h.read(file), address, func(string) role { return unknownRole })) > 0 {
			return file
		}
	}
	return ""
}

func (h netConfig) path(file string) string { return filepath.Join(h.Root, file) }

// read returns a file's text, or "" if it cannot be read, which its manager cannot either.
func (h netConfig) read(file string) string {
	text, _ := os.ReadFile(h.path(file))
	return string(text)
}

func (h netConfig) exists(file string) bool {
	_, err := os.Stat(h.path(file))
	return err == nil
}

// resolve follows symbolic links.
func (h netConfig) resolve(file string) string {
	target, err := filepath.EvalSymlinks(h.path(file))
	if err != nil {
		return file
	}
	return filepath.Join("/", strings.TrimPrefix(target, h.Root))
}

// glob lists the files that match as a shell would, so without hidden ones.
func (h netConfig) glob(patterns ...string) (files []string) {
	for _, pattern := range patterns {
		found, _ := fs.Glob(os.DirFS(h.Root), strings.TrimPrefix(filepath.Clean(pattern), "/")) // a bad pattern matches nothing
		for _, file := range found {
			if !strings.HasPrefix(filepath.Base(file), ".") {
				files = append(files, "/"+file)
			}
		}
	}
	return files
}

// run returns a program's output.
func run(ctx context.Context, argv ...string) (string, error) {
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	var complaint strings.Builder
	cmd.Env, cmd.Stderr = append(os.Environ(), "LC_ALL=C"), &complaint
	out, err := cmd.Output()
	if err != nil {
		return "", errs.New(errs.Failed, "%s: %w: %s", strings.Join(argv, " "), err, strings.TrimSpace(complaint.String()))
	}
	return strings.TrimSpace(string(out)), nil
}
