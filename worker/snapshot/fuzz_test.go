package snapshot

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"path/filepath"
	"testing"
)

// FuzzManifest: a checkpoint's directory is taken only if its manifest reads, names files in it alone, and each is as it says.
func FuzzManifest(f *testing.F) {
	f.Add([]byte(`{"format":1,"files":[{"name":"core-1.img","size":1,"sha256":"2d711642b726b04401627ca9fbac32f5c8530fb1903cc4db02258717921a4881"}]}`))
	f.Add([]byte(`{"format":1,"files":[{"name":"../core-1.img"}]}`))
	dir := filepath.Join(f.TempDir(), "checkpoint")
	if err := os.Mkdir(dir, 0o700); err != nil {
		f.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "core-1.img"), []byte("x"), 0o600); err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		sum := sha256.Sum256(text)
		if err := os.WriteFile(filepath.Join(dir, manifestFile), text, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, digestFile), []byte(hex.EncodeToString(sum[:])), 0o600); err != nil {
			t.Fatal(err)
		}
		d, m, err := Open(t.Context(), dir, nil)
		if err == nil {
			d.Close()
		}
		if err == nil && (len(m.Files) != 1 || m.Files[0].Name != "core-1.img") {
			t.Errorf("taken: %+v", m)
		}
	})
}
