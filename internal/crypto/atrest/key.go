// Package atrest encrypts files on disk. Encrypted files can be changed in place, block by block, and stay sparse.
//
// Start with Key. file.go describes the format, and sums.go how a whole file is authenticated.
package atrest

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/hex"

	"drover/internal/crypto/keyring"
)

// Key encrypts files. A nil Key leaves them plain. It is safe for concurrent use.
type Key struct {
	id     string
	secret keyring.Secret
	aead   cipher.AEAD
	rows   cipher.Block // for Sums
}

// NewKey returns the key of a secret, nil if there is no secret.
func NewKey(s keyring.Secret) (*Key, error) {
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
func (k *Key) Secret() keyring.Secret {
	if k == nil {
		return nil
	}
	return k.secret.Newest()
}

// For returns the key with that ID: k itself, or one that it has replaced. It returns nil if there is none.
func (k *Key) For(id string) *Key {
	if k == nil || k.id == id {
		return k
	}
	for rest := k.secret[keyring.SecretSize:]; len(rest) > 0; rest = rest[keyring.SecretSize:] {
		if older, err := NewKey(rest); err == nil && older.id == id {
			return older
		}
	}
	return nil
}

// Ring returns the material of k and of the keys that it has replaced, nil for a nil Key.
func (k *Key) Ring() keyring.Secret {
	if k == nil {
		return nil
	}
	return k.secret
}
