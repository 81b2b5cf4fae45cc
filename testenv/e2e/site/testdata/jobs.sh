# Gives the site a timer and a cron job. Each notes the minute of a run in the database, and names its host.
runuser -u postgres -- psql -q shop -c 'set role shop' -c 'create table runs (job text, host text, at timestamptz default now())'
cat >/opt/shop/report.py <<'END'
import os, psycopg2
with psycopg2.connect(host="127.0.0.1", user="shop", password=os.environ["PASSWORD"]) as database:
    database.cursor().execute("insert into runs values ('report', %s)", [os.uname().nodename])
END
cat >/etc/systemd/system/shop-report.service <<'END'
[Unit]
After=postgresql@17-main.service
[Service]
Type=oneshot
User=shop
EnvironmentFile=/etc/default/shop
ExecStart=/usr/bin/python3 /opt/shop/report.py
END
printf '[Timer]\nOnCalendar=minutely\nAccuracySec=1s\n[Install]\nWantedBy=timers.target\n' >/etc/systemd/system/shop-report.timer
install -d -o postgres /var/backups/shop
cat >/tmp/shop-backup <<'END'
* * * * * postgres pg_dump shop | gzip >/var/backups/shop/shop.sql.gz && psql -q shop -c "insert into runs values ('backup', '$(uname -n)')"
END
while [ "$(date +%S)" -ge 52 ] || [ "$(date +%S)" -lt 3 ]; do sleep 1; done # both begin with the same minute
mv /tmp/shop-backup /etc/cron.d
systemctl -q enable --now shop-report.timer
