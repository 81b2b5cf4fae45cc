package rootfs

import (
	"fmt"
	"slices"
	"strings"
)

const (
	// Site names the extra with the modules and locales that the site of testenv/e2e/site uses.
	Site = "site"
	// Bare names the extra that takes the servers, Python and cron away, with their users and files. Such a host's apt has
	// one source, a folder with Debian's packages of those and of Site, and has not read it yet.
	Bare = "bare"
)

var (
	sitePackages = []string{"python3-redis", "python3-psycopg2", "libnginx-mod-http-headers-more-filter", "locales"}
	// notOnBare are purged, with all that only they need.
	notOnBare = []string{"redis-server", "nginx-light", "postgresql", "ssl-cert", "python3", "cron"}
)

// indexScript makes a source for apt of the packages in the working directory.
const indexScript = `for file in *.deb; do
	deb=${file%%_*}.deb; mv "$file" "$deb"
	dpkg-deb --field "$deb"
	printf 'Filename: ./%s\nSize: %s\nSHA256: %.64s\n\n' "$deb" "$(stat -c %s "$deb")" "$(sha256sum "$deb")"
done >Packages`

// bareScript takes the packages to purge, those to offer, the folder for them, and indexScript.
const bareScript = `--customize-hook=set -e
export APT_CONFIG=$MMDEBSTRAP_APT_CONFIG
chroot "$1" pg_dropcluster 17 main
apt-get -qy -o Dpkg::Use-Pty=false -o DPkg::Chroot-Directory="$1" \
	-o APT::AutoRemove::RecommendsImportant=false -o APT::AutoRemove::SuggestsImportant=false autopurge %s 'postgresql-*'
chroot "$1" sh -ec '
	for name in redis postgres ssl-cert crontab; do
		if getent passwd $name; then userdel $name; fi
		if getent group $name; then groupdel $name; fi
		sed -i "/\b$name /d" /var/lib/dpkg/statoverride
	done
	rm -rf /var/www /var/spool/cron /etc/ssl/private/* /etc/postgresql* /var/l*/postgresql /var/l*/redis
	test ! -d /etc/ssl/private || chgrp root /etc/ssl/private
	test -x /usr/sbin/criu'
mkdir -p "$1%[3]s/partial"
apt-get -qy --download-only -o Dir::Cache::Archives="$1%[3]s" install %[2]s
cd "$1%[3]s"
%[4]s
rm -f "$1"/etc/apt/sources.list.d/*
echo "deb [trusted=yes] file:%[3]s ./" >"$1/etc/apt/sources.list"`

func bareArgs() []string {
	offered := slices.Concat(notOnBare, sitePackages)
	return []string{fmt.Sprintf(bareScript, strings.Join(notOnBare, " "), strings.Join(offered, " "), archiveDir, indexScript)}
}
