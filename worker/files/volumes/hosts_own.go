package volumes

import (
	"slices"

	"drover/internal/errs"
	"drover/worker/host/mounts"
)

// hostsOwn lists the paths that hold a host's identity and configuration, or that keep a second copy of a workload from
// starting there.
var hostsOwn = []string{
	"/etc/drover", "/etc/systemd", "/etc/tmpfiles.d", "/etc/containers/systemd", "/run/systemd",
	"/etc/passwd", "/etc/shadow", "/etc/group", "/etc/gshadow", "/etc/sudoers", "/etc/nsswitch.conf", "/etc/pam.d",
	"/etc/hostname", "/etc/hosts", "/etc/machine-id", "/etc/resolv.conf", "/etc/network", "/etc/fstab", "/etc/ld.so.cache",
}

// MayReplace refuses a volume that would set aside files which a host cannot do without.
func MayReplace(path string) error {
	real := mounts.Resolve(path)
	i := slices.IndexFunc(hostsOwn, func(own string) bool { return Nested(own, path) || Nested(own, real) })
	if i < 0 {
		return nil
	}
	return errs.New(errs.Refused, "%s belongs to each host, and must not be replaced by another's", hostsOwn[i]).
		WithNext("name only the service's own files and directories as volumes, or mark this one :shared to use each host's")
}
