package filler

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"drover/engine/image"
	"drover/internal/crypto/atrest"
	"drover/internal/crypto/keyring"
)

func TestPagesComeFromAnEncryptedFile(t *testing.T) {
	const n = 300
	secret := keyring.NewSecret()
	key, err := atrest.NewKey(secret)
	must(t, err)
	var m *FileMemory
	b := bedWith(t, n, func(b *bed) Memory {
		file, err := os.Create(filepath.Join(b.TempDir(), "pages"))
		must(t, err)
		t.Cleanup(func() { file.Close() })
		pages := atrest.Open(file, key)
		for i := range n {
			_, err := pages.WriteAt(content(i), int64(i)*image.PageSize)
			must(t, err)
		}
		index, err := os.Create(filepath.Join(b.TempDir(), "index"))
		must(t, err)
		t.Cleanup(func() { index.Close() })
		x := Index{}
		x.Add(pid, Extent{Addr: b.addr(0), Pages: n})
		must(t, errors.Join(pages.Truncate(n*image.PageSize), WriteKey(index, secret), WriteIndex(index, x)))
		m, err = OpenMemory(Files{Pages: file, Index: index})
		must(t, err)
		b.fillMemory() // to compare with
		return m
	})
	defer m.Close()
	b.ready()
	b.touch(123)
	stats, err := b.fill()
	must(t, err)
	for i := range n {
		b.wantContent(i)
	}
	if stats.Zeros != 0 || stats.Faults != 1 {
		t.Errorf("%+v", stats)
	}
	if size, err := atrest.Open(m.file, key).Size(); err != nil || size != n*image.PageSize {
		t.Errorf("of the file %d bytes are left: %v", size, err)
	}
	m.GiveBack()
	if _, err := atrest.Open(m.file, key).ReadAt(make([]byte, n*image.PageSize), 0); err != nil {
		t.Errorf("the file was changed: %v", err)
	}
}
