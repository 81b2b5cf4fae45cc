package keeper

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/model/workload"
)

// hostsFile backs the tree's /etc/hosts. It is on the tree's own tmpfs, so it moves with the tree.
const hostsFile = "/dev/drover-hosts"

// nameHost mounts a copy of /etc/hosts, with the tree's host name added, over the original. It does nothing if the
// original is missing or a link, because another host could not recreate the mount.
func nameHost(s workload.Spec) error {
	const at = "/etc/hosts"
	info, err := os.Lstat(at)
	if errors.Is(err, fs.ErrNotExist) || err == nil && !info.Mode().IsRegular() {
		return nil
	}
	b, err := os.ReadFile(at)
	if err == nil {
		err = os.WriteFile(hostsFile, withHost(b, s), 0o644) //nolint:gosec // every user looks up names
	}
	if err == nil {
		err = unix.Mount(hostsFile, at, "", unix.MS_BIND, "")
	}
	return errs.WrapAs(errs.Failed, err, "give the service an %s of its own", at)
}

// withHost adds the workload's name to a hosts file, with its own address or else 127.0.1.1, as Debian does for hosts
// without a fixed address.
func withHost(hosts []byte, s workload.Spec) []byte {
	address, _, _ := strings.Cut(s.Address, "/")
	address = cmp.Or(address, "127.0.1.1")
	if len(hosts) > 0 && hosts[len(hosts)-1] != '\n' {
		hosts = append(hosts, '\n')
	}
	return append(hosts, address+"\t"+s.Name+"\n"...)
}
