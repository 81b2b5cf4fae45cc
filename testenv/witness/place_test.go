package witness

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"drover/internal/model/safety"
)

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestALedgerKnowsWhichRecordIsMissing(t *testing.T) {
	const last = ledgerFiles*perFile + 100
	l := Ledger(t.TempDir())
	for n := uint64(1); n <= last; n++ {
		if err := l.Write(n); err != nil {
			t.Fatal(err)
		}
	}
	for _, synced := range []uint64{0, 1, last - perFile, last} {
		if err := l.Holds(synced); err != nil {
			t.Errorf("up to %d: %v", synced, err)
		}
	}
	if err := l.Holds(last + 1); err == nil || !strings.Contains(err.Error(), "record 613 was synced") {
		t.Errorf("a record that was never written: %v", err)
	}
	if err := os.Truncate(l.file(last-perFile), 40); err != nil {
		t.Fatal(err)
	}
	if err := l.Holds(last); err == nil {
		t.Error("a file that was cut short passes for whole")
	}
}

// TestWhatIsSeenOfAPlace: a host has files, a workload takes their place, and leaves.
func TestWhatIsSeenOfAPlace(t *testing.T) {
	top := t.TempDir()
	dir := filepath.Join(top, "db")
	write(t, filepath.Join(dir, "deep/00"), "mine")
	p := Place{Host: "a"}
	if err := p.Furnish(dir); err != nil || !p.Furnished() {
		t.Fatal(err)
	}
	for _, c := range []struct {
		what string
		do   func() error
		want safety.Disk
	}{
		{"nothing has come", func() error { return nil }, safety.Disk{Host: "a"}},
		{"set aside within, half way", func() error {
			write(t, filepath.Join(dir, ".drover-setting-aside/deep/x"), "")
			return os.Rename(filepath.Join(dir, "deep/00"), filepath.Join(dir, ".drover-setting-aside/deep/00"))
		}, safety.Disk{Host: "a", Aside: true}},
		{"set aside, and the workload has come", func() error {
			if err := os.Rename(filepath.Join(dir, ".drover-setting-aside"), dir+".drover-set-aside"); err != nil {
				return err
			}
			return Ledger(dir).Write(1)
		}, safety.Disk{Host: "a", Files: true, Aside: true}},
		{"removed", func() error { return os.RemoveAll(dir + ".drover-set-aside") }, safety.Disk{Host: "a", Files: true, Aside: true, Lost: true}},
	} {
		if err := c.do(); err != nil {
			t.Fatal(err)
		}
		if is, what, err := p.Look(dir, 1); is != c.want || err != nil {
			t.Errorf("%s: %+v, %v\n%s", c.what, is, err, what)
		}
	}
}
