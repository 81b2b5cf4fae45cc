// Package hostaddress tests that a host's own address moves, on hosts that Debian's ifupdown, systemd-networkd and
// NetworkManager configure. See docs/host-address.md.
//
// The managers alone give these hosts their addresses, also at a boot. Test hosts have no udev, so the two daemons see /sys
// read-only, which tells them not to wait for it.
package hostaddress
