package recoverykey

import "testing"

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
