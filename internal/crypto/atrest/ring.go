package atrest

import (
	"bytes"
	"slices"

	"drover/internal/errs"
)

// A Secret is a ring: the material of the key that encrypts, followed by that of the keys that it has replaced, newest
// first. Whoever is given the secret can therefore still read what was written before a rotation.

// MaxKeys is the number of keys that a Secret holds at most.
const MaxKeys = 256

// Check refuses a secret that is not one to MaxKeys keys.
func (s Secret) Check() error {
	if len(s) == 0 || len(s)%SecretSize != 0 || s.Count() > MaxKeys {
		return errs.New(errs.Invalid, "a key of %d bytes, not %d", len(s), SecretSize)
	}
	return nil
}

// Count returns the number of keys.
func (s Secret) Count() int { return len(s) / SecretSize }

// Newest returns the secret without the replaced keys. Releases before 0.3.0 accept only a single key.
func (s Secret) Newest() Secret { return slices.Clip(s[:min(len(s), SecretSize)]) }

// With returns s followed by those keys of older that it lacks.
func (s Secret) With(older Secret) Secret {
	all := slices.Clone(s)
	for key := range slices.Chunk(older, SecretSize) {
		if !all.has(key) {
			all = append(all, key...)
		}
	}
	return all
}

func (s Secret) has(key Secret) bool {
	for own := range slices.Chunk(s, SecretSize) {
		if bytes.Equal(own, key) {
			return true
		}
	}
	return false
}

// For returns the key with that ID: k itself, or one that it has replaced. It returns nil if there is none.
func (k *Key) For(id string) *Key {
	if k == nil || k.id == id {
		return k
	}
	for rest := k.secret[SecretSize:]; len(rest) > 0; rest = rest[SecretSize:] {
		if older, err := NewKey(rest); err == nil && older.id == id {
			return older
		}
	}
	return nil
}

// Ring returns the material of k and of the keys that it has replaced, nil for a nil Key.
func (k *Key) Ring() Secret {
	if k == nil {
		return nil
	}
	return k.secret
}
