package stock

import "testing"

// Web servers and proxies.

func TestApache(t *testing.T) { server{name: "apache", unit: "apache2", packages: "apache2"}.lives(t) }

func TestCaddy(t *testing.T) { server{name: "caddy", unit: "caddy", packages: "caddy"}.lives(t) }

func TestHAProxy(t *testing.T) {
	server{name: "haproxy", unit: "haproxy", packages: "haproxy"}.lives(t)
}

func TestLighttpd(t *testing.T) {
	server{name: "lighttpd", unit: "lighttpd", packages: "lighttpd"}.lives(t)
}

func TestNginx(t *testing.T) { server{name: "nginx", unit: "nginx", packages: "nginx-light"}.lives(t) }

func TestSquid(t *testing.T) { server{name: "squid", unit: "squid", packages: "squid"}.lives(t) }

func TestVarnish(t *testing.T) {
	server{name: "varnish", unit: "varnish", packages: "varnish"}.lives(t)
}

// Applications.

const nodeApplication = `mkdir /opt/notes; cat >/opt/notes/server.js <<'E'
const notes = {};
require('http').createServer(async (request, response) => {
	const [, verb, key, value] = request.url.split('/');
	if (verb == 'put') notes[key] = value;
	if (verb == 'fetch') return response.end(await (await fetch('http://127.0.0.1:3000/get/ping')).text());
	if (verb == 'spawn') return require('child_process').exec('echo child', (_, out) => response.end(out));
	if (verb == 'file') return response.end(await require('fs/promises').readFile('/etc/debian_version'));
	response.end(key == 'ping' ? 'pong' : notes[key]);
}).listen(3000);
E
printf '[Service]\nExecStart=/usr/bin/node /opt/notes/server.js\nUser=www-data\n[Install]\nWantedBy=multi-user.target\n' >/etc/systemd/system/notes.service`

func TestNode(t *testing.T) {
	server{name: "node", unit: "notes", packages: "nodejs", setup: nodeApplication, forgets: true}.lives(t)
}

func TestPHP(t *testing.T) {
	server{name: "php", unit: "php8.4-fpm", packages: "php-fpm libfcgi-bin"}.lives(t)
}

func TestPrometheus(t *testing.T) {
	server{name: "prometheus", unit: "prometheus", packages: "prometheus"}.lives(t)
}

func TestRegistry(t *testing.T) {
	server{name: "registry", unit: "docker-registry", packages: "docker-registry"}.lives(t)
}

// Databases.

func TestEtcd(t *testing.T) {
	server{name: "etcd", unit: "etcd", packages: "etcd-server etcd-client"}.lives(t)
}

func TestLDAP(t *testing.T) {
	server{name: "ldap", unit: "slapd", packages: "slapd ldap-utils"}.lives(t)
}

func TestMariaDB(t *testing.T) {
	server{name: "mariadb", unit: "mariadb", packages: "mariadb-server mariadb-client"}.lives(t)
}

func TestMemcached(t *testing.T) {
	server{name: "memcached", unit: "memcached", packages: "memcached", forgets: true}.lives(t)
}

func TestPostgreSQL(t *testing.T) {
	server{name: "postgres", unit: "postgresql@17-main", packages: "postgresql"}.lives(t)
}

func TestRedis(t *testing.T) {
	server{name: "redis", unit: "redis-server", packages: "redis-server"}.lives(t)
}

// Messages.

func TestBeanstalkd(t *testing.T) {
	server{name: "beanstalkd", unit: "beanstalkd", packages: "beanstalkd", forgets: true}.lives(t)
}

func TestDovecot(t *testing.T) {
	server{name: "dovecot", unit: "dovecot", packages: "dovecot-imapd", setup: addUser, cold: "it remembers inodes"}.lives(t)
}

func TestIRC(t *testing.T) { server{name: "irc", unit: "ngircd", packages: "ngircd"}.lives(t) }

func TestMosquitto(t *testing.T) {
	server{name: "mosquitto", unit: "mosquitto", packages: "mosquitto mosquitto-clients"}.lives(t)
}

func TestNATS(t *testing.T) {
	server{name: "nats", unit: "nats-server", packages: "nats-server"}.lives(t)
}

func TestPostfix(t *testing.T) {
	server{name: "postfix", unit: "postfix", packages: "postfix", setup: addUser}.lives(t)
}

func TestRabbitMQ(t *testing.T) {
	const setup = "echo NODENAME=rabbit@localhost >>/etc/rabbitmq/rabbitmq-env.conf; systemctl restart rabbitmq-server" // as the doctor says
	server{name: "rabbitmq", unit: "rabbitmq-server", packages: "rabbitmq-server python3-pika", setup: setup, needs: "epmd.socket"}.lives(t)
}

// Names.

func TestBind(t *testing.T) { server{name: "bind", unit: "named", packages: "bind9"}.lives(t) }

func TestDnsmasq(t *testing.T) {
	server{name: "dnsmasq", unit: "dnsmasq", packages: "dnsmasq"}.lives(t)
}

func TestUnbound(t *testing.T) {
	server{name: "unbound", unit: "unbound", packages: "unbound dns-root-data"}.lives(t)
}

// Files and logins.

const addUser = "useradd -m -s /bin/bash carol; echo carol:secret | chpasswd"

func TestFTP(t *testing.T) {
	server{name: "ftp", unit: "vsftpd", packages: "vsftpd", setup: addUser}.lives(t)
}

func TestSamba(t *testing.T) {
	const setup = addUser + "; printf 'secret\\nsecret\\n' | smbpasswd -sa carol"
	server{name: "samba", unit: "smbd", packages: "samba smbclient", setup: setup, cold: "its locks are kept by inode", beside: "nmbd", advice: true}.lives(t)
}

func TestSSH(t *testing.T) { server{name: "ssh", unit: "ssh", packages: "openssh-server"}.lives(t) }
