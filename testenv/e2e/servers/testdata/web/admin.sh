case $1 in
change)
	useradd --create-home --groups mail "person$2"
	printf 'person%s:secret\nperson1:secret%s\n' "$2" "$2" | chpasswd
	echo "team$2: person$2" >>/etc/aliases
	newaliases
	echo "host$2 A 192.0.2.$2" >>/var/lib/bind/example.test
	sed -i "s/ admin [0-9]* / admin 1$2 /" /var/lib/bind/example.test
	systemctl reload named
	;;
check)
	grep '^0 0 29 2 .*dump-site' /etc/cron.d/dump-site
	dump-site
	grep -q "Post $2" /var/backups/wordpress.sql
	test -z "$(dpkg --audit)"
	;;
esac
