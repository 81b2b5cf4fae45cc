// Package keyring holds the keys of restore points as they are stored and sent. Package atrest encrypts with them.
//
// A Secret is a ring: the material of the key that encrypts, followed by that of the keys that it has replaced, newest
// first. Whoever is given the secret can therefore still read what was written before a rotation.
package keyring

import (
	"bytes"
	"crypto/rand"
	"log/slog"
	"slices"

	"drover/internal/errs"
)

// SecretSize is the length of one key in a Secret, in bytes.
const SecretSize = 32

// Secret is the material of a key, and of the keys that it has replaced. Only its JSON encoding reveals it.
type Secret []byte

// NewSecret returns a random secret.
func NewSecret() Secret {
	s := make(Secret, SecretSize)
	rand.Read(s) // never fails
	return s
}

func (Secret) String() string { return "(secret)" }

// GoString implements fmt.GoStringer.
func (s Secret) GoString() string { return s.String() }

// LogValue implements slog.LogValuer.
func (s Secret) LogValue() slog.Value { return slog.StringValue(s.String()) }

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

// Newest returns the secret without the replaced keys.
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
