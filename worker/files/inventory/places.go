package inventory

import (
	"path"
	"strings"
)

// Class says under which conditions a local file may go to another host.
type Class string

const (
	// Ordinary files come along in doubt.
	Ordinary Class = ""
	// Identity describes the host, or is derived from its packages. It is not listed, and never moves. Jobs, accounts and
	// enabled units count too: they move by entry, and not as files.
	Identity Class = "identity"
	// Scratch is a log, cache or temporary file. Unless a service claims it, it comes along only if it is small.
	Scratch Class = "scratch"
	// Personal files make up a person's login. They go to a replacement of the host, or with a service that claims them.
	Personal Class = "personal"
	// System files take effect on a whole host by their presence. They move like Personal ones.
	System Class = "system"
	// Access files decide who can enter the host. They go only with a service whose settings they are.
	Access Class = "access"
	// Bound files are listed, but never copied: they would start programs, lock people out, or belong to a container manager.
	Bound Class = "bound"
)

// shared are the directories whose entries are items.
var shared = patterns(
	"/", "/etc", "/etc/*.d", "/etc/containers", "/etc/credstore", "/etc/credstore.encrypted", "/etc/default",
	"/etc/postgresql", "/etc/postgresql/*", "/etc/security", "/etc/ssl", "/etc/ssl/certs", "/etc/ssl/private", "/etc/systemd",
	"/etc/systemd/system", "/etc/systemd/system.control", "/etc/systemd/user",
	"/home", "/home/*", "/root", "/media", "/mnt", "/opt", "/srv", "/tmp",
	"/usr", "/usr/bin", "/usr/include", "/usr/lib", "/usr/lib/systemd", "/usr/lib/systemd/system", "/usr/libexec", "/usr/sbin", "/usr/share",
	"/usr/src", "/usr/local", "/usr/local/bin", "/usr/local/etc", "/usr/local/lib", "/usr/local/libexec", "/usr/local/sbin", "/usr/local/share",
	"/usr/local/lib/systemd", "/usr/local/lib/systemd/system",
	"/var", "/var/backups", "/var/cache", "/var/lib", "/var/lib/private", "/var/local", "/var/log", "/var/log/private", "/var/opt",
	"/var/spool", "/var/tmp", "/var/www", "/var/lib/postgresql", "/var/lib/postgresql/*",
	"/var/lib/docker", "/var/lib/docker/volumes", "/var/lib/containers", "/var/lib/containers/storage", "/var/lib/containers/storage/volumes",
)

// classes gives a class to each path that is not Ordinary, and to all below it. The longest pattern counts, and of two
// that are as long the first. But below the host's identity there is nothing else, except what is Bound.
var classes = []struct {
	class Class
	paths pathPatterns
}{
	{Identity, patterns(
		// The kernel, the boot and the disks
		"/boot", "/dev", "/proc", "/run", "/sys", "/var/run", "/var/lock", "/bin", "/sbin", "/lib", "/lib32", "/lib64",
		"/initrd.img*", "/vmlinuz*", "/swapfile", "/swap.img", "/.dockerenv", "/.autorelabel",
		"/etc/crypttab", "/etc/fstab", "/etc/mtab", "/etc/lvm", "/etc/mdadm", "/etc/default/grub*", "/etc/grub.d", "/etc/kernel",
		"/etc/initramfs-tools", "/etc/modprobe.d", "/etc/modules*", "/etc/udev", "/etc/console-setup", "/etc/default/keyboard",
		"/etc/default/console-setup", "/etc/vconsole.conf", "/etc/adjtime", "/etc/iscsi", "/etc/nvme", "/etc/multipath*", "/etc/zfs",
		"/usr/lib/modules", "/usr/lib/firmware", "/var/lib/dkms", "/var/lib/grub", "/var/lib/initramfs-tools", "/var/lib/shim-signed",
		// The name, the network and the keys
		"/etc/hostname", "/etc/hosts", "/etc/machine-id", "/etc/machine-info", "/etc/network", "/etc/netplan", "/etc/NetworkManager",
		"/etc/resolv.conf*", "/etc/resolvconf", "/etc/dhcp/dhclient*", "/etc/dhcpcd.conf", "/etc/cloud", "/etc/systemd/network",
		"/etc/ssh/ssh_host_*", "/etc/krb5.keytab", "/etc/ssl/*/ssl-cert-snakeoil.*", "/etc/motd", "/etc/issue*",
		"/var/lib/NetworkManager", "/var/lib/dhcp/dhclient*", "/var/lib/dhcpcd", "/var/lib/cloud", "/var/lib/dbus", "/var/lib/chrony",
		"/var/lib/ntpsec", "/var/lib/urandom", "/var/lib/systemd", "/var/lib/private/systemd", "/var/lib/sudo", "/var/lib/cni",
		"/etc/cni", "/etc/kubernetes", "/etc/rancher", "/var/lib/kubelet", "/var/lib/rancher", "/var/lib/containerd",
		"/var/lib/docker/*", "/var/lib/docker/volumes/metadata.db", "/var/lib/docker/volumes/backingFsBlockDev",
		"/var/lib/containers/*", "/var/lib/containers/storage/*",
		// drover itself
		"/etc/drover*", "/var/lib/drover*", "/usr/local/bin/drover*", "/usr/bin/drover*", "/etc/systemd/system/drover*",
		"/etc/systemd/system/*/zz-drover*", "/etc/tmpfiles.d/*drover*", "/etc/sysctl.d/*drover*", "/root/.config/drover", "/home/*/.config/drover",
		// Packages, and what is derived from them
		"/etc/apt", "/etc/dpkg", "/etc/alternatives", "/etc/ld.so.cache", "/etc/shells",
		"/etc/ca-certificates.conf*", "/etc/ssl/certs/ca-certificates.crt", "/etc/ssl/certs/java", "/etc/mailcap", "/etc/locale.*",
		"/etc/default/locale", "/etc/.updated", "/etc/.pwd.lock", "/etc/xml", "/etc/sgml",
		"/etc/apparmor.d/local/README", "/etc/selinux", "/etc/yum*", "/etc/dnf", "/etc/pki/ca-trust/extracted",
		"/usr/lib/locale", "/usr/lib/udev", "/usr/lib/sysimage", "/usr/lib/*/gconv", "/usr/lib/jvm/*/lib/server/*.jsa", "/usr/sbin/policy-rc.d",
		"/usr/share/applications", "/usr/share/doc", "/usr/share/glib-2.0", "/usr/share/icons", "/usr/share/info", "/usr/share/man",
		"/usr/share/mime", "/var/.updated", "/var/backups/alternatives.*", "/var/backups/apt.*", "/var/backups/dpkg.*",
		"/var/lib/apt", "/var/lib/apt-listchanges", "/var/lib/aptitude", "/var/lib/dpkg", "/var/lib/ucf", "/var/lib/pam", "/var/lib/rpm",
		"/var/lib/dnf", "/var/lib/man-db", "/var/lib/plocate", "/var/lib/logrotate", "/var/lib/shells.state", "/var/lib/python",
		"/var/lib/vim", "/var/lib/xml-core", "/var/lib/sgml-base", "/var/lib/emacsen-common", "/var/lib/dictionaries-common",
		"/var/lib/ispell", "/var/lib/aspell", "/var/lib/apache2/*/*_by_maint", "/var/lib/php/modules", "/var/lib/polkit-1", "/var/lib/selinux",
		"/var/cache/apt", "/var/cache/debconf", "/var/cache/ldconfig", "/var/cache/man", "/var/cache/apparmor", "/var/cache/private",
		// The system's logs
		"/var/log/apt", "/var/log/installer", "/var/log/journal", "/var/log/unattended-upgrades", "/var/log/audit", "/var/log/runit",
		"/var/log/syslog*", "/var/log/messages*", "/var/log/auth.log*", "/var/log/secure*", "/var/log/kern.log*", "/var/log/daemon.log*",
		"/var/log/debug*", "/var/log/user.log*", "/var/log/cron*", "/var/log/boot*", "/var/log/dmesg*", "/var/log/faillog", "/var/log/dpkg.log*",
		"/var/log/alternatives.log*", "/var/log/fontconfig.log", "/var/log/cloud-init*", "/var/log/ufw.log*", "/var/log/README", "/var/log/drover*",
		"/var/log/sysstat", "/var/log/pods", "/var/log/containers", "/var/log/wtmp*", "/var/log/btmp*", "/var/log/lastlog*",
		"/var/lib/wtmpdb", "/var/lib/lastlog", "/var/crash", "/tmp/systemd-private-*", "/var/tmp/systemd-private-*", "/tmp/hsperfdata_*",
		// Accounts, jobs and enabled units
		"/etc/passwd*", "/etc/shadow*", "/etc/group*", "/etc/gshadow*", "/etc/subuid*", "/etc/subgid*", "/etc/security/opasswd",
		"/etc/cron*", "/etc/anacrontab", "/var/spool/cron", "/var/spool/anacron", "/var/spool/at", "/etc/rc?.d", "/etc/runit",
		"/etc/systemd/*/*.wants", "/etc/systemd/*/*.requires", "/etc/systemd/*/*.upholds", "/etc/systemd/system/dbus-org.*",
		"/home/*/.config/systemd/user/*.wants", "/root/.config/systemd/user/*.wants",
	)},
	{Bound, patterns(
		"/etc/rc.local", "/etc/ld.so.preload", "/etc/containers/systemd", "/etc/nftables.conf", "/etc/iptables", "/etc/ufw", "/etc/firewalld",
		"/etc/wireguard", "/var/lib/docker/volumes/*", "/var/lib/containers/storage/volumes/*", "/var/lib/libvirt", "/var/lib/lxc",
		"/var/lib/machines", "/etc/nsswitch.conf", "/etc/pam.d/common-*",
	)},
	{Scratch, patterns("/tmp/*", "/var/tmp/*", "/var/cache/*", "/home/*/.cache", "/root/.cache")},
	{Personal, patterns("/home/*/.*", "/root/.*")},
	{System, patterns(
		"/etc/*.d/*", "/etc/default/*", "/etc/systemd/*", "/etc/systemd/*/*", "/usr/lib/systemd/*", "/usr/lib/systemd/system/*",
		"/usr/local/lib/systemd/system/*", "/etc/sudoers", "/etc/sudoers.d/*", "/etc/doas.conf", "/etc/polkit-1", "/etc/environment",
		"/etc/profile", "/etc/bash.bashrc", "/etc/sysctl.conf", "/etc/security/limits.*", "/etc/mailname", "/etc/docker", "/etc/containers/*",
		"/usr/local/share/ca-certificates", "/etc/skel", "/etc/localtime", "/etc/timezone",
	)},
	{Access, patterns("/etc/ssh", "/etc/security/*", "/etc/hosts.allow", "/etc/hosts.deny", "/etc/login.defs")},
}

// grants let somebody log in or become root. They go to no host that has services of its own.
var grants = patterns(
	"/etc/sudoers", "/etc/sudoers.d", "/etc/doas.conf", "/etc/polkit-1",
	"/root/.ssh/authorized_keys*", "/root/.k5login", "/root/.[rs]hosts",
)

// IsGrant reports whether a file lets somebody log in or become root.
func IsGrant(file string) bool {
	name := path.Base(file)
	return grants.longest(split(file)) > 0 || IsKeyList(file) || name == ".k5login" || name == ".rhosts" || name == ".shosts"
}

// IsKeyList reports whether a file lists the SSH keys with which a user can log in.
func IsKeyList(file string) bool {
	return path.Base(path.Dir(file)) == ".ssh" && strings.HasPrefix(path.Base(file), "authorized_keys")
}

var disposable = patterns("/tmp", "/var/cache", "/home/*/.cache", "/root/.cache")

// IsDisposable reports whether a file is in a place that any administrator may empty.
func IsDisposable(file string) bool { return disposable.longest(split(file)) > 0 }

// IsShared reports whether each entry of a directory is an item of its own.
func IsShared(dir string) bool { return shared.has(split(dir)) }

// ItemOf returns the path of the item that a file is or lies in. For a shared directory it returns "".
func ItemOf(file string) string {
	names := split(file)
	for n := 1; n <= len(names); n++ {
		if !shared.has(names[:n]) {
			return "/" + strings.Join(names[:n], "/")
		}
	}
	return ""
}

// ClassOf returns the class of a path. A shared directory is Ordinary.
func ClassOf(file string) Class {
	names := split(file)
	if shared.has(names) && !strings.HasPrefix(file, "/etc/") {
		return Ordinary
	}
	for _, name := range names {
		if isOwnName(file, name) {
			return Identity
		}
	}
	class, length := Ordinary, 0
	for _, c := range classes {
		if n := c.paths.longest(names); n > length && (class != Identity || c.class == Bound) {
			class, length = c.class, n
		}
	}
	return class
}

// isOwnName reports whether a name in a file's path is that of a host's own file, wherever it lies.
func isOwnName(file, name string) bool {
	switch {
	case name == "lost+found", strings.Contains(name, ".drover-"), strings.HasSuffix(name, ".moved.away"):
		return true
	case name == "__pycache__", strings.HasSuffix(name, ".cache"):
		return IsPackageArea(file)
	}
	return false
}

// IsPackageArea reports whether a path is where only packages are meant to put files.
func IsPackageArea(file string) bool {
	return strings.HasPrefix(file, "/usr/") && !strings.HasPrefix(file, "/usr/local/")
}

func split(file string) []string {
	if file == "/" {
		return nil
	}
	return strings.Split(file[1:], "/")
}

// pathPatterns is a tree of patterns for the names in a path.
type pathPatterns struct {
	ends  bool // a pattern ends here
	exact map[string]*pathPatterns
	wild  map[string]*pathPatterns
}

// patterns makes a tree of absolute paths whose names may have the wildcards of path.Match.
func patterns(paths ...string) pathPatterns {
	var top pathPatterns
	for _, p := range paths {
		at := &top
		for _, name := range split(p) {
			next := &at.exact
			if strings.ContainsAny(name, "*?[") {
				next = &at.wild
			}
			if *next == nil {
				*next = map[string]*pathPatterns{}
			}
			if (*next)[name] == nil {
				(*next)[name] = &pathPatterns{}
			}
			at = (*next)[name]
		}
		at.ends = true
	}
	return top
}

// longest returns how many of the first names the longest pattern matches, or 0.
func (p *pathPatterns) longest(names []string) (n int) {
	if len(names) == 0 {
		return 0
	}
	try := func(next *pathPatterns) {
		if deeper := next.longest(names[1:]); deeper > 0 {
			n = max(n, 1+deeper)
		} else if next.ends {
			n = max(n, 1)
		}
	}
	if next := p.exact[names[0]]; next != nil {
		try(next)
	}
	for pattern, next := range p.wild {
		if matches, _ := path.Match(pattern, names[0]); matches { // the patterns are valid
			try(next)
		}
	}
	return n
}

// has reports whether a pattern matches exactly these names.
func (p *pathPatterns) has(names []string) bool {
	if len(names) == 0 {
		return p.ends
	}
	return p.longest(names) == len(names)
}

// reachesBelow reports whether a pattern is longer than these names, and begins with them.
func (p *pathPatterns) reachesBelow(names []string) bool {
	if len(names) == 0 {
		return len(p.exact)+len(p.wild) > 0
	}
	if next := p.exact[names[0]]; next != nil && next.reachesBelow(names[1:]) {
		return true
	}
	for pattern, next := range p.wild {
		if matches, _ := path.Match(pattern, names[0]); matches && next.reachesBelow(names[1:]) {
			return true
		}
	}
	return false
}

// identityIn returns a test for the entries of a directory that are the host's identity. It spares most directories the
// search of all patterns.
func identityIn(dir string) func(file, name string) bool {
	for _, c := range classes {
		if c.class == Identity && c.paths.reachesBelow(split(dir)) {
			return func(file, _ string) bool { return ClassOf(file) == Identity }
		}
	}
	return isOwnName
}
