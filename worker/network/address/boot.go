package address

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"drover/internal/durable"
	"drover/internal/errs"
)

// This file lets a host keep the address of a service that drover no longer manages. A unit of systemd adds it
// at each boot, and needs nothing of drover.

const units = "/etc/systemd/system"

const unitText = `# This address has moved with a service that drover managed. Delete this file once the host's network configuration has the
# address, or the service needs it no longer. drover deletes it if a workload gets the address on this host again.
[Unit]
Description=Add the address %[1]s
Wants=network-online.target
After=network-online.target
Before=%[2]s
[Service]
Type=oneshot
ExecStart=%[3]s address replace %[1]s dev %[4]s%[5]s
[Install]
WantedBy=multi-user.target
`

func filesOf(addr netip.Addr) (unit, enabling string) {
	name := "address-" + addr.String() + ".service"
	return filepath.Join(units, name), filepath.Join(units, "multi-user.target.wants", name)
}

// KeepAtBoot has each boot add an address to a link, before the unit before starts, which may be "". It returns the path of the
// unit that does so.
func KeepAtBoot(address netip.Prefix, link, before string) (string, error) {
	ip, err := exec.LookPath("ip")
	if err != nil {
		return "", errs.New(errs.Refused, "the host lacks the program ip")
	}
	flags := ""
	if address.Addr().Is6() { // the service can bind to it at once, and the host's own connections do not use it
		flags = " nodad preferred_lft 0"
	}
	unit, enabling := filesOf(address.Addr())
	err = errors.Join(os.MkdirAll(filepath.Dir(enabling), 0o755), durable.ReplaceShared(unit, fmt.Appendf(nil, unitText, address, before, ip, link, flags), 0o644))
	if err == nil {
		err = errors.Join(errs.Except(os.Symlink(unit, enabling), fs.ErrExist), durable.Sync(filepath.Dir(enabling)))
	}
	return unit, errs.WrapAs(errs.Failed, err, "write %s", unit)
}

// forgetAtBoot undoes KeepAtBoot, so that no boot adds an address that may have moved away by then. It leaves a unit of that name
// alone which somebody else has written.
func forgetAtBoot(addr netip.Addr) error {
	unit, enabling := filesOf(addr)
	heading, _, _ := strings.Cut(unitText, ".")
	if text, _ := os.ReadFile(unit); !strings.HasPrefix(string(text), heading) { // usually there is none
		return nil
	}
	err := errors.Join(errs.Except(os.Remove(enabling), fs.ErrNotExist), os.Remove(unit), durable.Sync(units))
	return errs.WrapAs(errs.Failed, err, "keep boots from adding the address %s", addr)
}
