package recoverykey

import (
	"bytes"
	"slices"
	"testing"
)

func TestAnOldKeyCanBeAppendedHoweverTheFilesWereSaved(t *testing.T) {
	current, _ := New()
	old, _ := New()
	if k, err := Parse(slices.Concat(bytes.TrimSpace(current.Text()), []byte("\ufeff"), old.Text())); err != nil || len(k.halves) != 2 {
		t.Errorf("%d keys: %v", len(k.halves), err)
	}
}

func FuzzParse(f *testing.F) {
	key, err := New()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(key.Text())
	f.Fuzz(func(t *testing.T, content []byte) {
		k, err := Parse(content)
		if err != nil {
			return
		}
		if again, err := Parse(k.Text()); err != nil || again.Public() != k.Public() {
			t.Errorf("its own text gives another key: %v", err)
		}
	})
}
