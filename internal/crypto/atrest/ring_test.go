package atrest

import (
	"bytes"
	"testing"

	"drover/internal/crypto/keyring"
)

func TestARotatedSecretEncryptsByItsNewestKeyAndStillHasTheOthers(t *testing.T) {
	first, second, third := keyring.NewSecret(), keyring.NewSecret(), keyring.NewSecret()
	id := func(s keyring.Secret) string {
		k, err := NewKey(s)
		if err != nil {
			t.Fatal(err)
		}
		return k.ID()
	}
	ring := third.With(second.With(first)).With(second)
	if ring.Count() != 3 || id(ring) != id(third) || !bytes.Equal(ring.Newest(), third) {
		t.Fatalf("the ring has %d keys and the ID %s", ring.Count(), id(ring))
	}
	key, _ := NewKey(ring)
	for _, s := range []keyring.Secret{first, second, third} {
		if got := key.For(id(s)); !bytes.Equal(got.Secret().Newest(), s) {
			t.Errorf("key %s is not found", id(s))
		}
	}
	if key.For(id(keyring.NewSecret())) != nil || key.For("") != nil {
		t.Error("a key is found that the ring lacks")
	}
	for _, bad := range []keyring.Secret{ring[:40], make(keyring.Secret, (keyring.MaxKeys+1)*keyring.SecretSize)} {
		if _, err := NewKey(bad); err == nil {
			t.Errorf("a secret of %d bytes is taken", len(bad))
		}
	}
}
