#!/bin/sh -e
# image.sh NAME VERSION makes an image of the host's programs, because test hosts reach no registry.
name=$1 here=$(dirname "$0") root=$(mktemp -d) pg=$(echo /usr/lib/postgresql/*) perl="/usr/bin/perl /usr/lib/*/perl-base" signal=TERM
mkdir -p $root/bin $root/data $root/var/lib/nginx $root/var/log/nginx; mkdir -m 1777 $root/tmp
printf %s "$2" > $root/VERSION; install "$here/app.pl" "$here/postgres.sh" $root; cp /usr/bin/busybox $root/bin
for applet in sh cat chmod chown crond id ls sleep test touch wget; do ln -s busybox $root/bin/$applet; done
case $name in
app) set -- $perl $pg/bin/psql /usr/bin/redis-cli ;;
forge) set -- $perl /usr/bin/git /usr/lib/git-core/git-daemon ;;
nginx) set -- /usr/sbin/nginx ;;
redis) set -- /usr/bin/redis-server /usr/bin/redis-cli ;;
prometheus) set -- /usr/bin/prometheus ;;
node-exporter) set -- /usr/bin/prometheus-node-exporter ;;
postgres)
	signal=INT
	set -- /usr/bin/setpriv /usr/bin/locale $pg/bin/postgres $pg/bin/initdb $pg/bin/pg_isready $pg/lib/dict_snowball.so $pg/lib/plpgsql.so \
		/usr/share/postgresql /usr/share/zoneinfo/UTC ;;
*) set -- ;;
esac
tar -ch "$@" $(ldd "$@" 2>/dev/null | grep -o '/[^ :]* ' | sort -u) /etc/passwd /etc/group -C $root $(ls $root) 2>/dev/null |
	docker import --change "ENV PATH=$pg/bin:/usr/sbin:/usr/bin:/bin" --change "STOPSIGNAL $signal" - "$name"
rm -r $root
