package mirror

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"drover/internal/crypto/atrest"
	"drover/internal/crypto/keyring"
)

// TestAnEncryptedCopyIsReadBack keeps an encrypted copy up to date, and after each pass makes a plain one of it.
func TestAnEncryptedCopyIsReadBack(t *testing.T) {
	key, err := atrest.NewKey(keyring.NewSecret())
	if err != nil {
		t.Fatal(err)
	}
	kept := dirPair(t)
	kept.keys = map[string]*atrest.Key{kept.to: key}
	back := filepath.Join(filepath.Dir(kept.from), "back")
	for _, change := range []string{
		`mkdir d; printf 'the marker' >small; : >empty; seq 300000 >d/large; truncate -s 40M sparse; ln -s small link; ln small hard; cp small suid; chmod 4750 suid`,
		`printf 'the marker, longer' >small; truncate -s 1000001 d/large; mv hard d/moved`,
		`truncate -s 3 small; truncate -s 1200000 d/large; echo 'the marker' | dd of=sparse bs=1M seek=20 conv=notrunc status=none`,
		`truncate -s 5000 small; : >d/large; rm d/moved; truncate -s 9M sparse; seq 2000 >>empty`,
		`truncate -s 21M sparse; seq 1000 >d/large; fallocate -p -o 4096 -l 4096 empty`,
	} {
		kept.sh(change)
		kept.pass(Still)
		if err := filepath.WalkDir(kept.to, func(path string, d os.DirEntry, err error) error {
			if err != nil || !d.Type().IsRegular() {
				return err
			}
			text, err := os.ReadFile(path)
			if bytes.Contains(text, []byte("marker")) || bytes.Contains(text, []byte("\n1000\n")) {
				t.Errorf("%s is not encrypted", path)
			}
			return err
		}); err != nil {
			t.Fatal(err)
		}
		if err := os.Mkdir(back, 0o700); err != nil {
			t.Fatal(err)
		}
		read := newPair(t, kept.to, back)
		read.keys = kept.keys
		read.pass(Still)
		newPair(t, kept.from, back).equal("after " + change)
		if err := os.RemoveAll(back); err != nil {
			t.Fatal(err)
		}
	}
}
