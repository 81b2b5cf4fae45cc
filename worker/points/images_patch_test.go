package points

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"drover/engine/image"
	"drover/internal/crypto/atrest"
	"drover/internal/crypto/keyring"
)

func TestOnlyTheChangedPagesOfImagesAreSent(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, secret := range []keyring.Secret{nil, bytes.Repeat([]byte{7}, 32)} {
		key, err := atrest.NewKey(secret)
		must(err)
		var s ImageSender
		from, to, long := t.TempDir(), t.TempDir(), strings.Repeat("a", 130)
		for _, c := range []struct {
			pages string // a letter for each; "-" removes the file
			sent  int
		}{{"abc", 3}, {"abc", 0}, {"xbz", 2}, {"x", 0}, {"xbz", 2}, {"-", 0}, {"xbz", 3}, {"", 0}, {long + "b", 131}, {long + "cd", 2}} {
			var want []byte
			for _, letter := range []byte(c.pages) {
				want = append(want, bytes.Repeat([]byte{letter}, image.PageSize)...)
			}
			if must(os.WriteFile(filepath.Join(from, "pages-1.img"), want, 0o600)); c.pages == "-" {
				must(os.Remove(filepath.Join(from, "pages-1.img")))
			}
			var changes bytes.Buffer
			must(s.Send(&changes, from))
			must(applyTo(t.Context(), to, key, bytes.NewReader(pack(t, changes.Bytes(), &sending{}, false))))
			f, err := os.Open(filepath.Join(to, "pages-1.img"))
			if c.pages == "-" && os.IsNotExist(err) {
				continue
			}
			must(err)
			got, err := io.ReadAll(io.NewSectionReader(atrest.Open(f, key), 0, 1<<20))
			if f.Close(); err != nil || !bytes.Equal(got, want) || changes.Len()/image.PageSize != c.sent {
				t.Errorf("%+v: %d bytes sent; the copy has %d, equal %t: %v", c, changes.Len(), len(got), bytes.Equal(got, want), err)
			}
		}
	}
}
