package fstab

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"drover/internal/errs"
)

func TestAPathIsRefusedWhileAFileSystemIsYetToCoverIt(t *testing.T) {
	const srv = "[Mount]\nWhat=/dev/sdb\nWhere=DIR/srv\n"
	type files = map[string]string // "-> x" is a link
	for _, c := range []struct {
		name    string
		files   files
		path    string
		refused string // the mount point that the error names
	}{
		{"no fstab", nil, "DIR/srv/db", ""},
		{"only comments, the root and swap", files{"etc/fstab": "# a\n/dev/sda / ext4\n/dev/sdc none swap sw 0 0\n"}, "DIR/srv/db", ""},
		{"no valid line", files{"etc/fstab": "nonsense\n"}, "DIR/srv/db", ""},
		{"below", files{"etc/fstab": "UUID=1 DIR/srv/ ext4 defaults 0 2\n"}, "DIR/srv/db", "DIR/srv"},
		{"at", files{"etc/fstab": "UUID=1 DIR/srv ext4 nofail\n"}, "DIR/srv", "DIR/srv"},
		{"above", files{"etc/fstab": "UUID=1 DIR/srv/db/wal ext4 noauto\n"}, "DIR/srv/db", "DIR/srv/db/wal"},
		{"beside", files{"etc/fstab": "UUID=1 DIR/srv ext4\n"}, "DIR/srv2", ""},
		{"an automount that is not set up", files{"etc/fstab": "nas:/x DIR/srv nfs x-systemd.automount\n"}, "DIR/srv/db", "DIR/srv"},
		{"a space", files{"etc/fstab": `UUID=1 DIR/my\040disk ext4` + "\n"}, "DIR/my disk/db", "DIR/my disk"},
		{"mounted", files{"etc/fstab": "proc /proc proc\n"}, "/proc/sys", ""},
		{"bound from a missing disk", files{"etc/fstab": "DIR/disk/p /proc none bind\nUUID=1 DIR/disk ext4\n"}, "/proc/sys", "DIR/disk"},
		{"bound to itself", files{"etc/fstab": "/proc /proc none bind\n"}, "/proc/sys", ""},
		{"behind a link that dangles", files{"etc/fstab": "UUID=1 DIR/disk ext4\n", "srv": "-> disk/srv"}, "DIR/srv/db", "DIR/disk"},
		{"declared by a link", files{"etc/fstab": "UUID=1 DIR/srv ext4\n", "srv": "-> disk"}, "DIR/disk/db", "DIR/disk"},
		{"a unit", files{localUnits + "/srv.mount": srv}, "DIR/srv/db", "DIR/srv"},
		{"a generated unit", files{"run/systemd/generator.late/srv.mount": srv}, "DIR/srv/db", "DIR/srv"},
		{"masked for good", files{"run/systemd/generator/srv.mount": srv, localUnits + "/srv.mount": "-> /dev/null"}, "DIR/srv/db", ""},
		{"masked for this boot", files{"run/systemd/generator/srv.mount": srv, "run/systemd/system/srv.mount": "-> /dev/null"}, "DIR/srv/db", "DIR/srv"},
		{"a package's unit", files{packagedUnits + "/srv.mount": srv}, "DIR/srv/db", ""},
		{"that is enabled", files{packagedUnits + "/srv.mount": srv, localUnits + "/local-fs.target.wants/srv.mount": srv}, "DIR/srv/db", "DIR/srv"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			here := strings.NewReplacer("DIR", dir).Replace
			for name, text := range c.files {
				file := filepath.Join(dir, name)
				err := os.MkdirAll(filepath.Dir(file), 0o700)
				if to, isLink := strings.CutPrefix(text, "-> "); err == nil && isLink {
					err = os.Symlink(to, file)
				} else if err == nil {
					err = os.WriteFile(file, []byte(here(text)), 0o600)
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			table, err := ReadBelow(dir)
			if err != nil {
				t.Fatal(err)
			}
			switch err := table.Check(here(c.path)); {
			case c.refused == "" && err != nil:
				t.Errorf("refused: %v", err)
			case c.refused != "" && (err == nil || errs.KindOf(err) != errs.Refused || !strings.HasPrefix(err.Error(), here(c.refused)+" is not mounted")):
				t.Errorf("got %v, want a refusal for %s", err, c.refused)
			}
		})
	}
}
