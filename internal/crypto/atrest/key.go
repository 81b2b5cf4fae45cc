// Package atrest encrypts files on disk. Encrypted files can be changed in place, block by block, and stay sparse.
//
// Start with Key. file.go describes the format, and sums.go how a whole file is authenticated.
package atrest

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/hex"
	"log/slog"
)

// SecretSize is the length of one key in a Secret, in bytes.
const SecretSize = 32

// Secret is the material of a Key, and of the keys that it has replaced (ring.go). Only its JSON encoding reveals it.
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
	rows   cipher.Block // for Sums
}

// NewKey returns the key of a secret, nil if there is no secret.
func NewKey(s Secret) (*Key, error) {
	if len(s) == 0 {
		return nil, nil //nolint:nilnil // it leaves files plain
	}
	if err := s.Check(); err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(s.Newest())
	if err != nil {
		return nil, err
	}
	// Every block gets its own random nonce. With the usual 12 bytes, nonces would collide after some days of one
	// restore point per second.
	aead, err := cipher.NewGCMWithNonceSize(block, nonceSize)
	if err != nil {
		return nil, err
	}
	rows, err := aes.NewCipher(derive(s, "sums of rows"))
	if err != nil {
		return nil, err
	}
	return &Key{hex.EncodeToString(derive(s, "the key's name")[:8]), s, aead, rows}, nil
}

// ID returns an identifier that reveals nothing about the key, or "" for a nil Key.
func (k *Key) ID() string {
	if k == nil {
		return ""
	}
	return k.id
}

// Secret returns the material of this key alone, nil for a nil Key.
func (k *Key) Secret() Secret {
	if k == nil {
		return nil
	}
	return k.secret.Newest()
}
