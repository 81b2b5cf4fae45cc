package address

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"drover/internal/durable"
	"drover/internal/errs"
)

var networkd = manager{
	files: func(h netConfig) []string { return h.networkdFiles("*.net*") },
	roleOf: func(key string) role {
		return map[string]role{"Address": assignment, "PreferredSource": source, "DNS": server, "NTP": server}[key]
	},
	inCharge: func(h netConfig, _ context.Context, link configuredLink, file string) bool {
		name := h.networkOf(link.Index)
		return name != "" && slices.Contains(h.networkdFiles(name), file)
	},
	reload: func(h netConfig, ctx context.Context, link configuredLink) error {
		if h.networkOf(link.Index) == "" {
			return nil
		}
		_, err := run(ctx, "networkctl", "reload")
		return err
	},
}

// networkdFiles lists the .network and .netdev files whose name matches, with their drop-ins.
func (h netConfig) networkdFiles(name string) (files []string) {
	for _, dir := range []string{"/etc", "/run", "/usr/local/lib", "/usr/lib"} {
		dir += "/systemd/network/"
		files = append(files, h.glob(dir+name, dir+name+".d/*.conf")...)
	}
	return slices.DeleteFunc(files, func(file string) bool {
		return !slices.Contains([]string{".network", ".netdev", ".conf"}, filepath.Ext(file))
	})
}

var networkFile = regexp.MustCompile(`(?m)^NETWORK_FILE=(.+)$`)

// networkOf returns the name of the .network file by which networkd has configured a link, or "".
func (h netConfig) networkOf(index int) string {
	found := networkFile.FindStringSubmatch(h.read(fmt.Sprint("/run/systemd/netif/links/", index)))
	if found == nil {
		return ""
	}
	return filepath.Base(found[1])
}

const keepText = `# Written by drover, which has given this link the address of a service. It is gone after a boot.
[Network]
KeepConfiguration=%s
`

var (
	setsKeep = regexp.MustCompile(`(?m)^\s*KeepConfiguration\s*=`)
	usesDHCP = regexp.MustCompile(`(?mi)^\s*DHCP\s*=\s*(yes|true|on|1|both|ipv4|v4)\b`)
)

// keepForeign keeps systemd-networkd from removing a link's further address when it is reloaded or restarted, which is also
// when it reads the setting. It does nothing to a link of another manager, or one for which the setting is made.
func keepForeign(index int, address netip.Addr) error {
	return netConfig{"/"}.keepForeign(index, address)
}

func (h netConfig) keepForeign(index int, address netip.Addr) error {
	name := h.networkOf(index)
	if name == "" {
		return nil
	}
	dropIn := "/run/systemd/network/" + name + ".d/drover.conf"
	says := func(setting *regexp.Regexp) bool {
		return slices.ContainsFunc(h.networkdFiles(name), func(file string) bool { return file != dropIn && setting.MatchString(h.read(file)) })
	}
	// networkd takes a deprecated IPv6 address for a dynamic one. Keeping those would also keep a lease beyond its end.
	text := fmt.Sprintf(keepText, "yes")
	if h.read(dropIn) != text && (address.Is4() || says(usesDHCP)) {
		text = fmt.Sprintf(keepText, "static")
	}
	if h.read(dropIn) == text || says(setsKeep) {
		return nil
	}
	err := os.MkdirAll(filepath.Dir(h.path(dropIn)), 0o755)
	if err == nil {
		err = durable.ReplaceShared(h.path(dropIn), []byte(text), 0o644)
	}
	return errs.WrapAs(errs.Failed, err, "keep systemd-networkd from removing addresses")
}
