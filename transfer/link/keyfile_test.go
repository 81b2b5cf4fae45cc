package link

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"drover/internal/crypto/pki"
	"drover/internal/errs"
)

func TestAPersonalKeyIsReadAsWindowsSavesIt(t *testing.T) {
	key, err := pki.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	text, _ := key.PEM()
	read := func(content string) error {
		file := filepath.Join(t.TempDir(), "key")
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := fileSigner(file)
		return err
	}
	if err := read("\ufeff" + strings.ReplaceAll(string(text), "\n", "\r\n")); err != nil {
		t.Error(err)
	}
	if err := read("PuTTY-User-Key-File-3: ssh-ed25519\r\n"); !strings.HasPrefix(errs.NextOf(err), "puttygen ") {
		t.Errorf("a key of PuTTY's: %v", err)
	}
}
