package text

import "testing"

func TestTextIsReadAsAnySystemSavesIt(t *testing.T) {
	for _, content := range []string{
		"a\né", "\ufeffa\r\né", "a\ré", "\xff\xfea\x00\r\x00\n\x00\xe9\x00", "\xfe\xff\x00a\x00\n\x00\xe9", "a\x00\n\x00\xe9\x00",
	} {
		if text, ok := Decode([]byte(content)); !ok || text != "a\né" {
			t.Errorf("%q is read as %q", content, text)
		}
	}
	for _, content := range []string{"a=\xe9", "ab\x00c", "\x00\x00", "\xff\xfea\x00b", "\xff\xfe\x00\xd8", "\xff\xfe\x00\x00a\x00\x00\x00"} {
		if text, ok := Decode([]byte(content)); ok {
			t.Errorf("%q is taken for the text %q", content, text)
		}
	}
}
