package text

import "testing"

func TestOnlyANearWordIsSuggested(t *testing.T) {
	for typed, want := range map[string]string{"lsit": "list", "comand": "command", "comands": "command", "evry": "every", "load": "", "do": "", "": ""} {
		if got := Meant(typed, []string{"list", "command", "every", "to"}); got != want {
			t.Errorf("%q is taken for %q, want %q", typed, got, want)
		}
	}
}
