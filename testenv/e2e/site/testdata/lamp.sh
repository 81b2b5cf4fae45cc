# Sets up Apache, php-fpm and MariaDB with Debian's defaults, so that they talk over Unix sockets. Like WordPress, the page
# connects to the database for each request. It stores a visit, and answers with the number of visits.
a2enmod -q proxy_fcgi setenvif
a2enconf -q "$(basename /etc/apache2/conf-available/php*-fpm.conf .conf)"
cat >/var/www/html/visit.php <<'END'
<?php
$db = new mysqli("localhost", "blog", "secret", "blog");
$db->query("insert into visits values ()");
$db->query("do sleep(0.05)");
echo $db->query("select count(*) from visits")->fetch_row()[0];
END

systemctl -q enable --now mariadb "$(basename /usr/lib/systemd/system/php*-fpm.service)" apache2
systemctl reload apache2
mariadb -e "create database blog; create user blog@localhost identified by 'secret'; grant all on blog.* to blog@localhost;
	create table blog.visits (id serial)"
