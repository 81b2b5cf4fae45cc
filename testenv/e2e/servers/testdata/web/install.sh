# WordPress, as its README.Debian says.
systemctl enable --now mariadb
mariadb -e "create database wordpress; grant all on wordpress.* to wordpress@localhost identified by 'secret'"
install -m 640 -g www-data /dev/stdin /etc/wordpress/config-default.php <<'END'
<?php
define('DB_NAME', 'wordpress');
define('DB_USER', 'wordpress');
define('DB_PASSWORD', 'secret');
define('DB_HOST', 'localhost');
define('WP_CONTENT_DIR', '/var/lib/wordpress/wp-content');
define('WP_HTTP_BLOCK_EXTERNAL', true);
define('DISABLE_WP_CRON', true);
END
cat >/etc/apache2/sites-available/wordpress.conf <<'END'
<VirtualHost *:80>
	DocumentRoot /usr/share/wordpress
	Alias /wp-content /var/lib/wordpress/wp-content
	<Directory /var/lib/wordpress/wp-content>
		Require all granted
	</Directory>
</VirtualHost>
END
a2dissite 000-default
a2ensite wordpress
cd /usr/share/wordpress
runuser -u www-data -- php <<'END'
<?php
$_SERVER['HTTP_HOST'] = '10.77.0.50';
define('WP_INSTALLING', true);
define('WP_SITEURL', 'http://10.77.0.50');
function wp_new_blog_notification() {}
require 'wp-load.php';
require 'wp-admin/includes/upgrade.php';
wp_install('Company', 'admin', 'admin@example.test', false, '', 'secret');
END
systemctl enable --now apache2

# Mail for the system's users, with the answers that debconf would ask for.
echo example.test >/etc/mailname
postconf -e myhostname=mail.example.test myorigin=example.test 'mydestination=example.test, localhost' default_transport=error relay_transport=error
newaliases
systemctl restart postfix

# A zone. The test's network has no other name server.
echo 'zone "example.test" { type primary; file "/var/lib/bind/example.test"; notify no; };' >>/etc/bind/named.conf.local
sed -i 's/^options {/&\n\trecursion no;/; s/dnssec-validation .*//; s/^options {/&\n\tdnssec-validation no;/' /etc/bind/named.conf.options
install -o bind -g bind -m 644 /dev/stdin /var/lib/bind/example.test <<'END'
$TTL 60
@ SOA ns admin 1 3600 600 86400 60
@ NS ns
ns A 10.77.0.50
END
systemctl restart named

cat >/usr/local/sbin/dump-site <<'END'
#!/bin/sh
mariadb-dump --skip-dump-date wordpress >/var/backups/wordpress.sql
END
chmod +x /usr/local/sbin/dump-site
echo '0 0 29 2 * root /usr/local/sbin/dump-site' >/etc/cron.d/dump-site
