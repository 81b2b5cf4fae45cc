// Package packages says which of a host's packages matter to another host. It changes nothing.
//
// Chosen starts from everything, and is what `drover prepare` installs. Needed is the small part without which one service
// would not work, and is what the doctor demands. So hosts may differ in all other packages.
package packages

import (
	"maps"
	"path"
	"slices"
	"strings"

	workerapi "drover/worker/api"
)

// identity matches the packages that fit a host's machine, boot and network, or keep it reachable. They never follow.
var identity = strings.Fields(`
	drover drover-* criu
	linux-image-* linux-headers-* linux-modules-* linux-kbuild-* linux-base* linux-generic* linux-virtual* linux-tools-* linux-cloud-tools-*
	proxmox-kernel-* pve-kernel-* raspi-* *-dkms dkms kmod initramfs-tools* dracut* busybox klibc-utils
	grub* shim-* efibootmgr mokutil os-prober u-boot* flash-kernel syslinux* extlinux
	firmware-* *-firmware *-microcode fwupd* lvm2 mdadm cryptsetup* dmsetup multipath-tools* open-iscsi smartmontools
	cloud-init* cloud-guest-utils cloud-initramfs-* cloud-utils cloud-image-utils debian-cloud-images-* qemu-guest-agent open-vm-tools*
	virtualbox-guest-* hyperv-daemons xe-guest-utilities spice-vdagent waagent walinuxagent amazon-ssm-agent amazon-ec2-* ec2-*
	google-guest-agent google-compute-engine* google-osconfig-agent droplet-agent hc-utils
	ifupdown* network-manager* netplan* isc-dhcp-client dhcpcd* resolvconf openresolv wpasupplicant modemmanager
	ufw firewalld iptables-persistent netfilter-persistent
	systemd systemd-* udev dbus dbus-* init sysvinit-* openssh-server openssh-sftp-server dropbear*
	chrony ntp ntpsec* openntpd console-setup* keyboard-configuration
	base-files tasksel* task-laptop installation-report
`)

// IsIdentity reports whether a package is each host's own matter.
func IsIdentity(name string) bool {
	return slices.ContainsFunc(identity, func(pattern string) bool {
		matches, _ := path.Match(pattern, name) // the patterns are valid
		return matches
	})
}

// List returns a host's installed packages. It marks as chosen what apt would not install by itself for the others: the
// manual ones, what they recommend, and which of several alternatives they have.
func List(d Database) (all []workerapi.HostPackage) {
	automatic, providers := d.Automatic(), d.Providers()
	chosen, reached := map[string]bool{}, map[string]bool{}
	var reach func(name string, isChoice bool)
	reach = func(name string, isChoice bool) {
		if !d.Packages[name].Installed || IsIdentity(name) {
			return
		}
		chosen[name] = chosen[name] || isChoice
		if reached[name] {
			return
		}
		reached[name] = true
		p := d.Packages[name]
		for _, wanted := range slices.Concat(p.Depends, p.Chooses, p.Recommends) {
			for _, other := range providers[wanted] {
				reach(other, other != wanted || !slices.Contains(p.Depends, wanted))
			}
		}
	}
	names := slices.Sorted(maps.Keys(d.Packages))
	for _, name := range names {
		if !automatic[name] || d.Packages[name].Held {
			reach(name, true)
		}
	}
	for _, name := range names {
		if p := d.Packages[name]; p.Installed {
			all = append(all, workerapi.HostPackage{Name: name, Version: p.Version, Chosen: chosen[name], Automatic: automatic[name], Held: p.Held})
		}
	}
	return all
}

// Items lists a host's packages for its inventory: those that were installed by hand or are held.
func Items(d Database) (all []workerapi.LocalItem) {
	for _, p := range List(d) {
		if p.Automatic && !p.Held {
			continue
		}
		item := workerapi.LocalItem{Kind: workerapi.LocalPackage, Name: p.Name, Fate: workerapi.Unclaimed, Sum: p.Version}
		if p.Held {
			item.Sum += " held"
		}
		if !p.Chosen {
			item.Fate = workerapi.Identity
		}
		all = append(all, item)
	}
	return all
}

// Versions returns the versions of installed packages, by their names.
func Versions(d Database, names []string) map[string]string {
	all := map[string]string{}
	for _, name := range names {
		if p, has := d.Packages[name]; has {
			all[name] = p.Version
		}
	}
	return all
}

// OlderPackage is a package that a host has in an earlier version than another.
type OlderPackage struct{ Name, Here, There string }

// Older returns the packages that a host has in earlier versions than the given ones.
func Older(d Database, versions map[string]string) (all []OlderPackage) {
	for _, name := range slices.Sorted(maps.Keys(versions)) {
		if has, known := d.Packages[name]; known && CompareVersions(has.Version, versions[name]) < 0 {
			all = append(all, OlderPackage{Name: name, Here: has.Version, There: versions[name]})
		}
	}
	return all
}
