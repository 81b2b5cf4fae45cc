package rootfs

// OlderSystemd is the extra that has Debian 12's systemd 252 in the place of the hosts' own.
const OlderSystemd = "systemd-252"

const olderSystemdSuite = "bookworm"

// olderSystemdArgs unpack it over the newer one, because other packages would not let apt install it.
var olderSystemdArgs = []string{`--customize-hook=set -e; cd "$1/tmp"
APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get -q download systemd/` + olderSystemdSuite + ` libsystemd-shared/` + olderSystemdSuite + `
dpkg-query --admindir "$1/var/lib/dpkg" -L systemd | grep ^/usr/ | while read -r f; do test -d "$1$f" -a ! -L "$1$f" || rm -f "$1$f"; done
for deb in *.deb; do dpkg-deb --fsys-tarfile "$deb" | tar -x --keep-directory-symlink -C "$1"; rm "$deb"; done`}
