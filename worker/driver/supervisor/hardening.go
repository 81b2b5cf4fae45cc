package supervisor

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// madeByHost lists the settings that a restored tree gets from the unit on its new host. The settings in sandboxes work
// the same way, and are not repeated here.
var madeByHost = []string{
	"User", "Group", "ProtectHostname", "ProtectClock", "DevicePolicy", "DeviceAllow", "IPAddressAllow", "IPAddressDeny",
	"SocketBindAllow", "SocketBindDeny", "RestrictNetworkInterfaces", "RestrictFileSystems",
}

// keptByTree lists the settings that are part of the processes' state, and so move with a tree. Their values in another
// host's unit matter only when the service is next started there.
var keptByTree = []string{
	"NoNewPrivileges", "MemoryDenyWriteExecute", "LockPersonality", "RestrictRealtime", "RestrictSUIDSGID", "RestrictAddressFamilies",
	"SystemCallFilter", "SystemCallArchitectures", "RestrictNamespaces", "CapabilityBoundingSet",
}

// hardeningOf lists the settings that confine a service, as NAME=VALUE. Those of keptByTree have no value, because their
// lists grow with each systemd.
func hardeningOf(service map[string]any) (all []string) {
	names := slices.Clone(madeByHost)
	for _, s := range sandboxes {
		names = append(names, s.setting)
	}
	for _, name := range names {
		if value := valueOf(service[name]); value != "" {
			all = append(all, name+"="+value)
		}
	}
	for _, name := range keptByTree {
		if valueOf(service[name]) != "" {
			all = append(all, name+"=")
		}
	}
	return all
}

// valueOf returns a property as text, or "" if it confines nothing.
func valueOf(property any) string {
	switch p := property.(type) {
	case nil:
		return ""
	case bool:
		return map[bool]string{true: "yes"}[p]
	case string:
		if slices.Contains([]string{"no", "default", "all", "auto"}, p) {
			return ""
		}
		return p
	case uint64: // a mask of what is allowed; the constants below cover the capabilities and namespaces that every kernel has
		const everything = 1<<38 - 1
		if p&everything == everything || p == 0x7e020080 {
			return ""
		}
		return fmt.Sprintf("%#x", p)
	case []any: // whether the list allows or denies, and the list
		if len(p) == 2 && p[0] == false && valueOf(p[1]) == "" {
			return ""
		}
	}
	v := reflect.ValueOf(property)
	if v.Kind() != reflect.Slice {
		return fmt.Sprint(property)
	}
	var words []string
	for i := range v.Len() {
		words = append(words, fmt.Sprint(v.Index(i).Interface()))
	}
	slices.Sort(words)
	return strings.Join(words, " ")
}

// IsKeptByTree reports whether a line of Watch.Hardening moves with a tree. The others are made anew by each host's unit.
func IsKeptByTree(line string) bool {
	return slices.Contains(keptByTree, strings.TrimSuffix(line, "="))
}
