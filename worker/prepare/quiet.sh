#!/bin/sh
# While drover installs packages, their scripts find this file in place of the commands that start or enable a service.
# Unlike /usr/sbin/policy-rc.d, it affects no other program, so a crash leaves nothing to undo.
name=${0##*/}
PATH=${PATH#"${0%/*}":}
case $name in
invoke-rc.d | service)
	case " $* " in *" status "*) exit 3 ;; esac
	exit 0
	;;
deb-systemd-invoke) exit 0 ;;
update-rc.d)
	# A link that starts the script would make the package's next upgrade start its unit.
	case $2 in
	defaults | start) set -- "$1" defaults-disabled ;;
	enable) exit 0 ;;
	esac
	;;
systemctl)
	unset SYSTEMD_OFFLINE
	for word; do
		case $word in start | stop | restart | try-restart | condrestart | *-or-*restart | reload | enable | reenable | preset) exit 0 ;; esac
	done
	;;
esac
exec "$name" "$@"
