package address

import (
	"context"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// ifupdown has no daemon. ifup and ifdown read the files each time.
var ifupdown = manager{
	files: func(h netConfig) []string { return h.withSourced(nil, "/etc/network/interfaces") },
	roleOf: func(key string) role {
		switch {
		case key == "address":
			return assignment
		case strings.HasPrefix(key, "dns-"), strings.HasPrefix(key, "dns_"):
			return server
		}
		return unknownRole
	},
	inCharge: func(h netConfig, _ context.Context, link configuredLink, _ string) bool {
		isLink := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(link.Name) + `[=:]`)
		return isLink.MatchString(h.read("/run/network/ifstate"))
	},
	reload: func(netConfig, context.Context, configuredLink) error { return nil },
}

// partName matches the files that source-directory reads.
var partName = regexp.MustCompile(`^[a-zA-Z0-9_-]+$`)

// withSourced adds a file to all, with those that it includes.
func (h netConfig) withSourced(all []string, file string) []string {
	if slices.Contains(all, file) {
		return all
	}
	all = append(all, file)
	for line := range strings.Lines(h.read(file)) {
		words := strings.Fields(line)
		if len(words) < 2 || words[0] != "source" && words[0] != "source-directory" {
			continue
		}
		for _, pattern := range words[1:] {
			if pattern = strings.Trim(pattern, `"'`); !filepath.IsAbs(pattern) {
				pattern = filepath.Join(filepath.Dir(file), pattern)
			}
			found := h.glob(pattern)
			if words[0] == "source-directory" {
				found = slices.DeleteFunc(h.glob(pattern+"/*"), func(f string) bool { return !partName.MatchString(filepath.Base(f)) })
			}
			for _, other := range found {
				all = h.withSourced(all, other)
			}
		}
	}
	return all
}
