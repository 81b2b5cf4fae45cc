#!/bin/sh -e
# Starts PostgreSQL as its official image does: as root, which prepares the directory.
export PGDATA=/var/lib/postgresql/data
if [ "$(id -u)" = 0 ]; then
	chown postgres $PGDATA; chmod 700 $PGDATA
	exec /usr/bin/setpriv --reuid postgres --regid postgres --clear-groups "$0"
fi
if [ ! -e $PGDATA/PG_VERSION ]; then
	echo "$PGPASSWORD" > /tmp/word; initdb -N --pwfile /tmp/word --wal-segsize 1
	echo host all all all password >> $PGDATA/pg_hba.conf
	echo 'create table keys (key text)' | postgres --single postgres
fi
exec postgres -h '*' -k /tmp -c shared_buffers=8MB
