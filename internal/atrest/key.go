// Package atrest encrypts files on disk. Encrypted files can be changed in place, block by block, and stay sparse.
//
// Start with Key. file.go describes the format.
package atrest

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"log/slog"

	"drover/internal/errs"
)

// SecretSize is the length of a Secret, in bytes.
const SecretSize = 32

// Secret is the material of a Key. Only its JSON encoding reveals it.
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

// Key encrypts files. A nil Key leaves them plain. It is safe for concurrent use.
type Key struct {
	id     string
	secret Secret
	aead   cipher.AEAD
}

// NewKey returns the key of a secret, nil if there is no secret.
func NewKey(s Secret) (*Key, error) {
	if len(s) == 0 {
		return nil, nil //nolint:nilnil // it leaves files plain
	}
	if len(s) != SecretSize {
		return nil, errs.New(errs.Invalid, "a key of %d bytes, not %d", len(s), SecretSize)
	}
	block, err := aes.NewCipher(s)
	if err != nil {
		return nil, err
	}
	// Every block gets its own random nonce. With the usual 12 bytes, nonces would collide after some days of one
	// restore point per second.
	aead, err := cipher.NewGCMWithNonceSize(block, nonceSize)
	if err != nil {
		return nil, err
	}
	id := hmac.New(sha256.New, s)
	id.Write([]byte("drover: the key's name"))
	return &Key{hex.EncodeToString(id.Sum(nil)[:8]), s, aead}, nil
}

// ID returns an identifier that reveals nothing about the key, or "" for a nil Key.
func (k *Key) ID() string {
	if k == nil {
		return ""
	}
	return k.id
}

// Secret returns what the key was made from, nil for a nil Key.
func (k *Key) Secret() Secret {
	if k == nil {
		return nil
	}
	return k.secret
}
