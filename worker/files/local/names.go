package local

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strings"

	"drover/internal/errs"
)

// hostsFile is the host's own, but a service may look up the names that somebody has added to it. They move by entry.
const hostsFile = "/etc/hosts"

// hostNames has the addresses of each name in a hosts file.
type hostNames map[string][]netip.Addr

// readHostNames reads a host's file, without the names that every host has for itself.
func readHostNames(root, ownName string) hostNames {
	text, _ := os.ReadFile(root + hostsFile) // a host without one has no names
	own, _, _ := strings.Cut(strings.ToLower(ownName), ".")
	all := hostNames{}
	for line := range strings.Lines(string(text)) {
		line, _, _ = strings.Cut(strings.ToLower(line), "#")
		fields := strings.Fields(line)
		if len(fields) == 0 {
			continue
		}
		address, err := netip.ParseAddr(fields[0])
		for _, name := range fields[1:] {
			first, _, _ := strings.Cut(name, ".")
			if err == nil && first != own && !strings.HasPrefix(first, "localhost") && !strings.HasPrefix(first, "ip6-") {
				all[name] = append(all[name], address)
			}
		}
	}
	for _, addresses := range all {
		slices.SortFunc(addresses, netip.Addr.Compare)
	}
	return all
}

// hostNames returns the names that go along with the subject.
func (s *sorter) hostNames() hostNames {
	if s.stays(hostsFile) || s.ownsRoot {
		return nil
	}
	return readHostNames(s.c.root, s.c.systemName())
}

// systemName returns the name that the host has for itself.
func (c *Controller) systemName() string {
	name, err := os.Hostname()
	if err != nil || c.root != "" {
		return c.host
	}
	return name
}

// missingNames returns the lines that this host's file needs for an outline's names. The error says why it gets none: a
// name has another address here, or could redirect this host's own services.
func (t *target) missingNames(o Outline) (lines string, _ error) {
	ours, isAsked := readHostNames(t.c.root, ""), t.isReplacement || o.TakesNames
	own, _, _ := strings.Cut(strings.ToLower(t.c.systemName()), ".")
	stay := "`drover decide " + t.from + " --stay " + hostsFile + "`"
	for _, name := range slices.Sorted(maps.Keys(o.HostNames)) {
		first, _, _ := strings.Cut(name, ".")
		switch theirs := o.HostNames[name]; {
		case first == own, slices.Equal(theirs, ours[name]), t.untouchable.Has(hostsFile), strings.ContainsAny(name, " \t\r\n#"):
		case ours[name] != nil:
			return "", errs.New(errs.Refused, "%s has %s for %s here, and %s on %s", hostsFile, ours[name][0], name, theirs, t.from).
				WithNext("make the entries equal; or, to let each host keep its own, run %s", stay)
		case !isAsked:
			return "", errs.New(errs.Refused, "%s lacks %s, which that of %s has, and an entry would count for this host's services too", hostsFile, name, t.from).
				WithNext("to add such entries, run `drover decide %s --take %s`; to do without, %s", t.from, hostsFile, stay)
		default:
			for _, address := range theirs {
				lines += fmt.Sprintf("%s\t%s\n", address.WithZone(""), name)
			}
		}
	}
	return lines, nil
}

// addNames appends lines to the hosts file. It is not replaced, because that would end the mounts that cover it. A rollback
// leaves them.
func (c *Controller) addNames(lines string) error {
	if lines == "" {
		return nil
	}
	if text, _ := os.ReadFile(c.root + hostsFile); len(text) > 0 && text[len(text)-1] != '\n' {
		lines = "\n" + lines
	}
	f, err := os.OpenFile(c.root+hostsFile, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644) //nolint:gosec // every user looks up names
	if err == nil {
		_, err = f.WriteString(lines)
		err = cmp.Or(err, f.Sync(), f.Close())
	}
	return errs.Wrap(err, "add names to %s", hostsFile)
}
