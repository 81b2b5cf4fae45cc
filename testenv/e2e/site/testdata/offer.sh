# Makes two folders of packages, as a distribution and a maker would publish them. Only the first is a source so far.
package() { # FOLDER NAME VERSION [FIELD]; the files are in /tmp/p
	mkdir -p /tmp/p/DEBIAN /tmp/p/usr/share/$2 /var/local/$1
	echo $3 >/tmp/p/usr/share/$2/version
	printf 'Package: %s\nVersion: %s\nArchitecture: all\nMaintainer: nobody\n%s\nDescription: a stand-in\n' $2 $3 "${4:-Section: web}" >/tmp/p/DEBIAN/control
	deb=$2_$3.deb
	dpkg-deb -Zgzip -b /tmp/p /var/local/$1/$deb >/dev/null
	(cd /var/local/$1; cat /tmp/p/DEBIAN/control; printf 'Filename: ./%s\nSize: %s\nSHA256: %.64s\n\n' $deb $(stat -c %s $deb) "$(sha256sum $deb)") >>/var/local/$1/Packages
	rm -r /tmp/p
}
kiosk() { # FOLDER VERSION
	units=/tmp/p/usr/lib/systemd/system
	mkdir -p $units /tmp/p/DEBIAN
	install -D /usr/bin/sleep /tmp/p/usr/bin/kiosk
	printf '[Service]\nUser=kiosk\nStateDirectory=kiosk\nExecStart=/usr/bin/kiosk 1d\n[Install]\nWantedBy=multi-user.target\n' >$units/kiosk.service
	printf '[Service]\nType=oneshot\nExecStart=find /var/cache/sessions -mmin +24 -delete\n' >$units/sessions.service
	printf '[Timer]\nOnCalendar=yearly\n[Install]\nWantedBy=timers.target\n' >$units/sessions.timer
	install /dev/stdin /tmp/p/DEBIAN/postinst <<'END'
#!/bin/sh
getent passwd kiosk || useradd -r kiosk
systemctl daemon-reload
for unit in kiosk.service sessions.timer; do deb-systemd-helper enable $unit; deb-systemd-invoke start $unit; done
END
	package $1 kiosk $2
}
kiosk debian 1
kiosk maker 2
kiosk maker 3
package debian blog 1
package debian tool 1
package debian tool 2
package debian kiosk-search 1 'Depends: kiosk'
package debian kiosk-mail 1 'Depends: kiosk'
package debian this 1
package debian that 1 'Conflicts: this'
package debian qemu-guest-agent 1
package private theme 2
package debian theme 1
rm -f /etc/apt/sources.list.d/* /usr/sbin/policy-rc.d
echo 'deb [trusted=yes] file:/var/local/debian ./' >/etc/apt/sources.list
