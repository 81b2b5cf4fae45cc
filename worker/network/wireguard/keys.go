package wireguard

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"drover/internal/durable"
	"drover/internal/model/routes"
)

// PrivateKey never leaves its host.
type PrivateKey routes.Key

// Public returns the key by which other hosts know this one.
func (k PrivateKey) Public() routes.Key { return routes.Key(wgtypes.Key(k).PublicKey()) }

// newKey returns a key in the form in which WireGuard reports it (RFC 7748, section 5).
func newKey() (k routes.Key) {
	_, _ = rand.Read(k[:]) // it cannot fail
	k[0] &= 248
	k[31] = k[31]&127 | 64
	return k
}

// keyFile is the content of the file of Keys. Both keys are private.
type keyFile struct {
	Format int `json:"format"`
	// Host keeps a machine that was cloned from using the key of the original.
	Host     string     `json:"host"`
	Rotation uint64     `json:"rotation,omitempty"` // the last one that Newest answers
	Newest   routes.Key `json:"newest"`
	Former   routes.Key `json:"former,omitzero"` // while the record still has it
}

const keyFormat = 1

// Keys are a host's private keys. In a rotation it makes a new one, and uses the former until the record has the new
// one, because that is when the other hosts learn it. One goroutine at a time may use Keys.
type Keys struct {
	path string
	log  *slog.Logger
	file keyFile
}

// OpenKeys reads a host's keys, or makes the first. A key that is lost is replaced, and the host reports the new one.
func OpenKeys(path, host string, log *slog.Logger) *Keys {
	k := &Keys{path: path, log: log}
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &k.file)
	}
	if err == nil && k.file.Format == keyFormat && k.file.Host == host && !k.file.Newest.IsZero() {
		return k
	}
	if !errors.Is(err, fs.ErrNotExist) {
		log.Warn("the tunnel's key is unreadable or another host's, so it is replaced", "file", path, "error", err)
	}
	k.file = keyFile{Format: keyFormat, Host: host, Newest: newKey()}
	k.save()
	return k
}

// Follow returns the key to use while the record has the public key recorded. It makes a new key if rotation is later
// than the last one.
func (k *Keys) Follow(recorded routes.Key, rotation uint64) PrivateKey {
	inUse := k.file.Newest
	if !k.file.Former.IsZero() && PrivateKey(k.file.Former).Public() == recorded {
		inUse = k.file.Former
	}
	switch {
	case rotation > k.file.Rotation:
		k.file.Rotation = rotation
		k.file.Former, k.file.Newest = inUse, newKey()
		k.save()
	case !k.file.Former.IsZero() && PrivateKey(k.file.Newest).Public() == recorded:
		k.file.Former = routes.Key{}
		k.save()
	}
	return PrivateKey(inUse)
}

// Offer returns the public key that the record should have, and the last rotation that it answers.
func (k *Keys) Offer() (public routes.Key, rotation uint64) {
	return PrivateKey(k.file.Newest).Public(), k.file.Rotation
}

func (k *Keys) save() {
	text, err := json.Marshal(k.file)
	if err == nil {
		err = durable.Replace(k.path, text)
	}
	if err != nil {
		k.log.Warn("the tunnel's key is not stored, so the worker's next start needs a leader to replace it", "error", err)
	}
}
