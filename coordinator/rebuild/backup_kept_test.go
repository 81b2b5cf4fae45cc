package rebuild

import (
	"os"
	"path/filepath"
	"testing"

	"drover/internal/crypto/recoverykey"
	"drover/testenv/release/kept"
)

func TestTheBackupsOfEveryReleaseOpen(t *testing.T) {
	kept.Each(t, "backup", func(t *testing.T, dir string) {
		key, err := recoverykey.Load(filepath.Join(dir, "root/.config/drover/recovery.key"), nil)
		if err != nil {
			t.Fatal(err)
		}
		f, err := os.Open(filepath.Join(dir, "var/tmp/home.backup"))
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		b, err := DecodeBackup(f, key)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := b.Identity("ceres"); err != nil || b.Coordinator != "ceres" || b.Record.Workloads["aged"].PointsKey == nil {
			t.Errorf("the backup of %q has the workloads %+v: %v", b.Coordinator, b.Record.Workloads, err)
		}
	})
}
