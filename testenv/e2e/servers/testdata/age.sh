# Gives the host $1 a past of its own, before any server is installed on it.

# install_tools VERSION installs a package that every host has, in another version.
install_tools() {
	mkdir -p /tmp/tools/DEBIAN /tmp/tools/usr/bin
	printf 'Package: site-tools\nVersion: %s\nArchitecture: all\nMaintainer: Admin <admin@example.test>\nDescription: tools\n' "$1" >/tmp/tools/DEBIAN/control
	printf '#!/bin/sh\necho tools\n' >/tmp/tools/usr/bin/site-tools
	chmod +x /tmp/tools/usr/bin/site-tools
	dpkg-deb --build /tmp/tools /tmp/tools.deb
	dpkg --install /tmp/tools.deb
}

case $1 in
old)
	install_tools 1.0
	echo 'alias ll="ls -l"' >>/etc/bash.bashrc
	echo 'EDITOR=vi' >>/etc/environment
	echo 'backup  7777/tcp' >>/etc/services
	mkdir /root/notes
	echo 'the fuse box is behind the door' >/root/notes/power
	touch -d '2019-03-01' /root/notes/power
	;;
new)
	install_tools 1.1
	useradd --system --uid 970 inventory
	install -d -o inventory /var/lib/inventory
	echo 'rack 4' >/var/lib/inventory/place
	echo 'set bell-style none' >>/etc/inputrc
	;;
spare)
	install_tools 1.2
	useradd --create-home --uid 1900 carl
	echo 'burn-in passed' >/home/carl/report
	echo 'LANGUAGE=en' >>/etc/environment
	;;
esac
