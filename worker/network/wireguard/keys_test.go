package wireguard

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
)

func TestAHostUsesTheKeyThatTheRecordHasAlsoAfterARestart(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	open := func(host string) *Keys { return OpenKeys(path, host, slog.New(slog.DiscardHandler)) }
	first, _ := open("alpha").Offer()
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Fatalf("the file: %v, %v", info, err)
	}
	for range 2 {
		if open("alpha").Follow(first, 7).Public() != first {
			t.Error("it uses a key that the other hosts do not know yet")
		}
	}
	second, rotation := open("alpha").Offer()
	if second == first || rotation != 7 {
		t.Errorf("it offers its former key, or one for rotation %d", rotation)
	}
	if open("alpha").Follow(second, 7).Public() != second {
		t.Error("it does not use the recorded key")
	}
	if open("alpha").Follow(first, 0).Public() != second {
		t.Error("an old view has brought back the former key")
	}
	if clone, _ := open("beta").Offer(); clone == second {
		t.Error("a clone has the same key")
	}
}
