package output

import (
	"os"
	"strings"
	"testing"

	workerapi "drover/worker/api"
)

func TestTheLastLinesOfAStream(t *testing.T) {
	long := strings.Repeat("x", 40<<10) // more than one block
	for _, c := range []struct {
		content string
		lines   int
		want    string
	}{
		{"a\nb\nc\n", 2, "b\nc\n"},
		{"a\nb\nc", 2, "b\nc"},
		{"a\nb\n", 0, "a\nb\n"},
		{"a\nb\n", 9, "a\nb\n"},
		{"", 3, ""},
		{"\n\n\n", 1, "\n"},
		{"a\n" + long + "\nc\n", 2, long + "\nc\n"},
	} {
		dir, err := os.OpenRoot(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		if err := dir.WriteFile("out", []byte(c.content), 0o600); err != nil {
			t.Fatal(err)
		}
		tl, err := openTail(dir, "out", workerapi.LogOptions{Tail: c.lines})
		if err != nil {
			t.Fatal(err)
		}
		var got strings.Builder
		if err := copyAll([]*tail{tl}, &got); err != nil || got.String() != c.want {
			t.Errorf("the last %d of %.20q: %.20q, %v", c.lines, c.content, got.String(), err)
		}
		tl.file.Close()
		dir.Close()
	}
}
