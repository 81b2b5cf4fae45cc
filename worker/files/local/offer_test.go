package local

import (
	"path"
	"testing"

	"drover/worker/files/inventory"
)

func FuzzOutline(f *testing.F) {
	for _, at := range []string{"/srv/shop", "/srv/../etc/shadow", "/etc/drover/worker.yaml", "/etc/passwd", "/", "etc", ""} {
		f.Add([]byte(`{"offers":[{"path":"` + at + `","claim":"owned","taken":true}],"adjustments":[{"path":"` + at + `"}]}`))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		outline, err := parseOutline(text)
		if err != nil {
			return
		}
		for _, o := range outline.Offers {
			at := string(o.Path)
			isTaken := decide(o, holding{clashes: func() []inventory.Path { return nil }}, true).outcome == take
			if at != path.Join("/", at) || isTaken && inventory.ClassOf(at) == inventory.Identity {
				t.Errorf("%q is taken", at)
			}
		}
	})
}
