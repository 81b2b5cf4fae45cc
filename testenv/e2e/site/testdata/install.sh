# Sets the site up as its administrator did, before there was drover. /opt/shop/app.py is there already.
echo 'de_DE.UTF-8 UTF-8' >>/etc/locale.gen
locale-gen

useradd --system --home-dir /var/lib/shop --shell /usr/sbin/nologin shop
echo 'VERSION = 1' >/opt/shop/version.py
printf 'GREETING=one\nPASSWORD=secret\n' | install -m 640 -g shop /dev/stdin /etc/default/shop
printf '#!/usr/bin/env python3\nimport redis\n' | install -D /dev/stdin /usr/local/lib/shop/check
ln -s ../lib/shop/check /usr/local/bin/shop-check
cat >/etc/systemd/system/shop.service <<'END'
[Unit]
After=redis-server.service postgresql@17-main.service
[Service]
User=shop
EnvironmentFile=/etc/default/shop
WorkingDirectory=/opt/shop
ExecStartPre=/usr/local/bin/shop-check
ExecStart=/usr/bin/python3 /opt/shop/app.py
StateDirectory=shop
[Install]
WantedBy=multi-user.target
END
mkdir /etc/systemd/system/shop.service.d
printf '[Service]\nRestart=on-failure\nRestartSec=2\n' >/etc/systemd/system/shop.service.d/restart.conf

mkdir /etc/ssl/shop
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=shop-old \
	-keyout /etc/ssl/shop/key.pem -out /etc/ssl/shop/cert.pem
rm /etc/nginx/sites-enabled/default
cat >/etc/nginx/sites-available/shop <<'END'
server {
	listen 443 ssl;
	ssl_certificate /etc/ssl/shop/cert.pem;
	ssl_certificate_key /etc/ssl/shop/key.pem;
	more_set_headers "Server: shop";
	location / { proxy_pass http://127.0.0.1:8000; }
}
END
ln -s ../sites-available/shop /etc/nginx/sites-enabled/

systemctl -q enable --now nginx redis-server postgresql
runuser -u postgres -- psql -q -v ON_ERROR_STOP=1 -c "create user shop password 'secret'" \
	-c "create database shop owner shop template template0 encoding 'UTF8' locale 'de_DE.UTF-8'" \
	-c '\c shop' -c 'set role shop' -c 'create table orders (name text primary key)'
systemctl -q enable --now shop
