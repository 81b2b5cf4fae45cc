package packages

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	workerapi "drover/worker/api"
)

// server has one package a line: its name, "auto" or "manual", its fields, and its paths.
const server = `base-files|manual|Essential: yes|/usr /usr/share /usr/lib
linux-image-amd64|manual|Recommends: apparmor|/boot/vmlinuz
apparmor|auto||/usr/sbin/apparmor_parser
libc6|auto|Section: libs|/lib/libc.so.6
dovecot-core|auto|Section: mail;Depends: libc6, default-mta | mail-transport-agent;Recommends: logrotate, absent|/usr/sbin/dovecot
postfix|auto|Provides: mail-transport-agent|/usr/sbin/postfix
logrotate|auto||/usr/sbin/logrotate
dovecot-imapd|manual|Section: mail;Depends: dovecot-core (= 1)|/usr/lib/dovecot/imap
dovecot-dev|manual|Section: devel;Depends: dovecot-core|/usr/include/dovecot
mail-suite|manual|Section: mail;Depends: dovecot-sieve|/. /usr /usr/share /usr/share/doc/mail-suite
dovecot-sieve|auto|Section: mail;Depends: dovecot-core|/usr/lib/dovecot/sieve.so
python3.13|auto|Section: python|/usr/bin/python3.13
python3|auto|Section: python;Depends: python3.13|/usr/bin/python3
python3-redis|manual|Section: python;Depends: python3:any|/usr/lib/python3/redis
certbot|manual|Section: python;Depends: python3|/usr/bin /usr/bin/certbot
wordpress|manual||/usr/share /usr/share/wordpress
php-mysql|auto|Section: php|/usr/lib/php/mysqli.so
orphan|auto||/usr/lib/orphan`

func installed(t *testing.T) Database {
	t.Helper()
	files := map[string]string{"dpkg/status": "Package: removed\nStatus: deinstall ok config-files\nVersion: 1.5\n\n"}
	for line := range strings.Lines(strings.ReplaceAll(server, " | ", " or ")) {
		f := strings.Split(strings.TrimSpace(line), "|")
		fields := strings.NewReplacer(";", "\n", " or ", " | ").Replace(f[2])
		files["dpkg/status"] += strings.TrimSpace("Package: "+f[0]+"\nStatus: install ok installed\nVersion: 1.5\n"+fields) + "\n\n"
		files["dpkg/info/"+f[0]+":amd64.list"] = strings.ReplaceAll(f[3], " ", "\n") + "\n"
		if f[1] == "auto" {
			files["apt/extended_states"] += "Package: " + f[0] + "\nArchitecture: amd64\nAuto-Installed: 1\n\n"
		}
	}
	root := t.TempDir()
	for name, text := range files {
		path := root + "/var/lib/" + name
		os.MkdirAll(filepath.Dir(path), 0o755)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return ReadDatabase(root)
}

func TestAllIsChosenThatAptWouldNotBringExceptTheHostsIdentity(t *testing.T) {
	var chosen []string
	for _, p := range List(installed(t)) {
		if p.Chosen {
			chosen = append(chosen, p.Name)
		}
	}
	if got := strings.Join(chosen, " "); got != "certbot dovecot-dev dovecot-imapd logrotate mail-suite postfix python3-redis wordpress" {
		t.Error(got)
	}
}

func TestTheInventoryHasWhatWasInstalledByHand(t *testing.T) {
	fates := map[string]workerapi.Fate{}
	for _, item := range Items(installed(t)) {
		fates[item.Name+" "+item.Sum] = item.Fate
	}
	if len(fates) != 8 || fates["wordpress 1.5"] != workerapi.Unclaimed || fates["linux-image-amd64 1.5"] != workerapi.Identity {
		t.Error(fates)
	}
}

func TestAServiceNeedsOnlyRelatedPackages(t *testing.T) {
	d := installed(t)
	for want, use := range map[string]Use{
		"dovecot-core dovecot-imapd dovecot-sieve": {Programs: []string{"/usr/sbin/dovecot"}, Mapped: []string{"/usr/lib/libc.so.6"}},
		"python3.13 python3-redis":                 {Programs: []string{"/usr/bin/python3.13"}},
		"php-mysql wordpress": {
			Programs: []string{"/opt/httpd"}, Mapped: []string{"/usr/lib/php/mysqli.so"}, Named: []string{"/usr/share", "/usr/share/wordpress", "/boot/vmlinuz"},
		},
	} {
		names, others := Needed(d, use)
		for _, n := range others {
			names = append(names, n.Name)
		}
		if got := strings.Join(names, " "); got != want {
			t.Errorf("%+v needs %s, want %s", use, got, want)
		}
	}
}

func TestOnlyAnInstalledEarlierVersionIsOlder(t *testing.T) {
	got := Older(installed(t), map[string]string{"postfix": "2.0", "certbot": "1.0", "python3": "1.5", "removed": "2.0", "absent": "2.0"})
	if !slices.Equal(got, []OlderPackage{{Name: "postfix", Here: "1.5", There: "2.0"}}) {
		t.Errorf("%+v", got)
	}
}
