package rootfs

import (
	"fmt"
	"strings"
)

// The extras of testenv/e2e/servers. Each server has one for a host that has it installed, and one for a host whose apt
// finds its packages in a local folder.
const (
	WebServer         = "web-server"
	WebServerOffered  = "web-server-offered"
	FileServer        = "file-server"
	FileServerOffered = "file-server-offered"
)

// Stock names the extra of testenv/e2e/stock, whose hosts install one server each from a local folder.
const Stock = "stock"

var (
	webServerPackages = []string{
		"apache2", "libapache2-mod-php", "php-xml", "wordpress", "wordpress-theme-twentytwentyfive", "mariadb-server",
		"postfix", "dovecot-imapd", "bind9",
	}
	fileServerPackages = []string{"samba", "smbclient"}
	stockPackages      = []string{
		"apache2", "beanstalkd", "bind9", "caddy", "dns-root-data", "dnsmasq", "docker-registry", "dovecot-imapd", "etcd-client",
		"etcd-server", "haproxy", "ldap-utils", "libfcgi-bin", "lighttpd", "mariadb-server", "memcached", "mosquitto", "mosquitto-clients",
		"nats-server", "ngircd", "php-fpm", "postfix", "prometheus", "python3-pika", "rabbitmq-server", "samba", "slapd", "smbclient",
		"squid", "unbound", "varnish", "vsftpd",
	}
)

// offerScript takes the packages to offer, the folder for them, and indexScript.
const offerScript = `--customize-hook=set -e
export APT_CONFIG=$MMDEBSTRAP_APT_CONFIG
mkdir -p "$1%[2]s/partial"
apt-get -qy --download-only -o Dir::Cache::Archives="$1%[2]s" install %[1]s
cd "$1%[2]s"
%[3]s
rm -f "$1"/etc/apt/sources.list.d/*
echo "deb [trusted=yes] file:%[2]s ./" >"$1/etc/apt/sources.list"`

// offering returns an extra that installs nothing, and makes a folder with the packages apt's only source.
func offering(name string, packages []string) extra {
	script := fmt.Sprintf(offerScript, strings.Join(packages, " "), archiveDir, indexScript)
	return extra{name: name, packages: []string{"apt"}, args: []string{script}}
}
