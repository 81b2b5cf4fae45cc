package recoverykey

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"drover/internal/crypto/keyring"
	"drover/internal/errs"
)

func newKey(t *testing.T) Key {
	t.Helper()
	k, err := New()
	if err != nil {
		t.Fatal(err)
	}
	return k
}

func wrap(t *testing.T, k Key, c Contents) Wrapped {
	t.Helper()
	w, err := k.Public().Wrap(c)
	if err != nil {
		t.Fatal(err)
	}
	return w
}

func TestAKeyIsReadAsItIsSavedOrTyped(t *testing.T) {
	k := newKey(t)
	file, line := string(k.Text()), k.halves[0].String()
	wide := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(file)) {
		wide = append(wide, byte(unit), byte(unit>>8))
	}
	for how, text := range map[string]string{
		"as written": file, "CRLF": strings.ReplaceAll(file, "\n", "\r\n"), "CR": strings.ReplaceAll(file, "\n", "\r"),
		"BOM": "\ufeff" + file, "UTF-16": string(wide), "from paper": " " + strings.ToLower(line[:30]+" "+line[30:]),
	} {
		if got, err := Load("-", strings.NewReader(text)); err != nil || got.Public() != k.Public() {
			t.Errorf("%s: %v", how, err)
		}
	}
}

func TestNoErrorOrLogRevealsTheKey(t *testing.T) {
	k := newKey(t)
	line := k.halves[0].String()
	said := []any{k, &k, Public(line).Check()}
	for _, text := range []string{"", "# nothing", line[:len(line)-1], "x" + line, string(k.Public()), "\x00\x01"} {
		_, err := Parse([]byte(text))
		if errs.KindOf(err) != errs.Invalid {
			t.Errorf("a text of %d bytes: %v", len(text), err)
		}
		said = append(said, err)
	}
	_, asName := Load(line, nil)
	_, asContent := k.Decrypt(strings.NewReader(line + "\n"))
	if errs.KindOf(asName) != errs.Invalid || errs.KindOf(asContent) != errs.Invalid {
		t.Errorf("the key as a file's name: %v; as a backup: %v", asName, asContent)
	}
	for _, v := range append(said, asName, asContent) {
		if text := fmt.Sprintf("%v %+v %#v", v, v, v); strings.Contains(strings.ToUpper(text), line[20:30]) {
			t.Errorf("%s has the key", text)
		}
	}
}

func TestOnlyTheRecoveryKeyOpensAWrappedKeyAndOnlyAnIntactOne(t *testing.T) {
	k, other, secret := newKey(t), newKey(t), keyring.NewSecret()
	w := wrap(t, k, Contents{Workload: "db", Keys: secret})
	if c, err := k.Unwrap("db", w); err != nil || !bytes.Equal(c.Keys, secret) {
		t.Fatal(err)
	}
	if _, err := other.Unwrap("db", w); !errors.Is(err, ErrOtherKey) {
		t.Errorf("another key: %v", err)
	}
	if _, err := k.Unwrap("web", w); err == nil {
		t.Error("the key of one workload is taken for another's")
	}
	if _, err := k.Unwrap("db"); errs.KindOf(err) != errs.NotFound {
		t.Errorf("no wrapped key: %v", err)
	}
	for i := range w {
		flipped := slices.Clone(w)
		flipped[i] ^= 1
		if _, err := k.Unwrap("db", flipped, w[:i]); err == nil {
			t.Fatalf("damage at byte %d is not noticed", i)
		}
	}
}

func TestUnwrapGathersWhatAnyKeyOfTheFileOpens(t *testing.T) {
	now, before, lost := newKey(t), newKey(t), newKey(t)
	both, err := Parse(append(now.Text(), before.Text()...))
	if err != nil {
		t.Fatal(err)
	}
	a, b := keyring.NewSecret(), keyring.NewSecret()
	c, err := both.Unwrap("db", wrap(t, lost, Contents{Workload: "db", Keys: keyring.NewSecret()}),
		wrap(t, now, Contents{Workload: "db", Keys: a, Protection: []byte("1")}), wrap(t, before, Contents{Workload: "db", Keys: b, Protection: []byte("2")}))
	if err != nil || !bytes.Equal(c.Keys, a.With(b)) || string(c.Protection) != "1" {
		t.Errorf("%d keys and protection %s: %v", c.Keys.Count(), c.Protection, err)
	}
}

func TestTheLargestWrappedKeyIsWithinItsBound(t *testing.T) {
	huge := []byte(`"` + strings.Repeat("x", MaxWrapped) + `"`)
	if w := wrap(t, newKey(t), Contents{Workload: "db", Keys: make(keyring.Secret, keyring.MaxKeys*keyring.SecretSize), Protection: huge}); len(w) > MaxWrapped {
		t.Errorf("it has %d bytes", len(w))
	}
}
