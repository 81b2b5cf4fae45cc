package api

import "strings"

// BuiltinServices names the services that are part of a host, and serve nobody once it is empty. Mail and name servers are not
// among them, since some hosts exist to run those.
func BuiltinServices() []string { return strings.Fields(builtinServices) }

const builtinServices = `
	drover drover-* systemd-* dbus dbus-broker polkit user@* user-runtime-dir@* getty@* serial-getty@* console-getty container-getty@*
	ssh ssh@* sshd sshd@* sshd-session dropbear mosh-server
	cron crond cronie anacron atd unattended-upgrades packagekit fwupd snapd
	rsyslog rsyslogd syslog-ng auditd
	chrony chronyd ntp ntpd ntpsec
	networking ifup@* NetworkManager NetworkManager-dispatcher networkd-dispatcher dhclient dhcpcd wpa_supplicant ModemManager
	avahi-daemon lldpd firewalld fail2ban bird bird6 frr
	sssd sssd-* nscd nslcd gssproxy accounts-daemon rpcbind rpc-statd rpc-gssd nfs-idmapd autofs
	acpid irqbalance tuned thermald upower udisks2 haveged rng-tools* rngd smartmontools smartd mdmonitor multipathd iscsid
	dm-event rasdaemon watchdog zfs-zed
	qemu-guest-agent open-vm-tools vgauth hv-* amazon-ssm-agent google-guest-agent google-osconfig-agent walinuxagent
	podman netavark-* aardvark-dns pasta* slirp4netns rootlessport
	docker containerd lxcfs lxc-monitor* libvirtd virtlogd virtlockd
	prometheus-node-exporter
`
