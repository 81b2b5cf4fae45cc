package rebuild

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"time"

	"github.com/klauspost/compress/zstd"

	"drover/coordinator/members"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/crypto/recoverykey"
	"drover/internal/errs"
)

// A backup is a tar archive, compressed with zstd and encrypted with age, so that standard tools open it too.

const (
	format = 1 // docs/compatibility.md lists it

	headerEntry    = "backup.json"
	recordEntry    = "record"
	authorityEntry = "authority"
	nextEntry      = "authority.next"

	maxEntry = 2 << 30
)

// Backup is all that a coordinator needs to lead its cluster again.
type Backup struct {
	Time        time.Time
	Coordinator string // that made it
	Record      *record.State
	// Authority signs. Next is the new key during a rotation, and otherwise nil.
	Authority, Next *pki.Authority
}

// Identity returns a new identity for the coordinator that is to be restored from b.
func (b Backup) Identity(name string) (*pki.Identity, error) {
	id, err := b.Authority.NewIdentity(pki.Coordinator(name), pki.MemberLife)
	if trust, _ := members.Trusted(b.Record); err == nil && trust != nil {
		id.Trust = trust
	}
	return id, err
}

type header struct {
	Format      int       `json:"format"`
	Cluster     string    `json:"cluster"`
	Time        time.Time `json:"time"`
	Coordinator string    `json:"coordinator"`
}

// Encode returns the backup, encrypted for its record's recovery key.
func (b Backup) Encode() ([]byte, error) {
	var out, snapshot bytes.Buffer
	head, err := json.Marshal(header{format, b.Record.Cluster, b.Time, b.Coordinator})
	if err = errors.Join(err, b.Record.Save(&snapshot)); err != nil {
		return nil, err
	}
	encrypted, err := b.Record.RecoveryKey.Encrypt(&out)
	if err != nil {
		return nil, err
	}
	compressed, err := zstd.NewWriter(encrypted, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest))
	if err != nil {
		return nil, err
	}
	archive := tar.NewWriter(compressed)
	add := func(name string, content []byte, failed error) {
		if err = errors.Join(err, failed); err == nil {
			err = archive.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(content)), ModTime: b.Time})
		}
		if err == nil {
			_, err = archive.Write(content)
		}
	}
	add(headerEntry, head, nil)
	add(recordEntry, snapshot.Bytes(), nil)
	pem, failed := b.Authority.PEM()
	if add(authorityEntry, pem, failed); b.Next != nil {
		pem, failed = b.Next.PEM()
		add(nextEntry, pem, failed)
	}
	err = errors.Join(err, archive.Close(), compressed.Close(), encrypted.Close())
	return out.Bytes(), errs.WrapAs(errs.Failed, err, "encode the backup")
}

// DecodeBackup reads a backup. It refuses one in which any byte is changed or missing.
func DecodeBackup(r io.Reader, key recoverykey.Key) (b Backup, err error) {
	plain, err := key.Decrypt(r)
	if err != nil {
		return b, err
	}
	entries, err := unpack(plain)
	var h header
	if err == nil {
		err = json.Unmarshal(entries[headerEntry], &h)
	}
	switch {
	case err != nil:
		return b, errs.New(errs.Invalid, "it is damaged, or is no backup of drover's: %w", err).WithNext("use another backup")
	case h.Format != format:
		return b, errs.New(errs.Refused, "it has format %d, which this release does not know", h.Format).WithNext("use a newer release of drover")
	}
	b.Time, b.Coordinator = h.Time, h.Coordinator
	if b.Record, err = record.Load(bytes.NewReader(entries[recordEntry])); err != nil {
		return b, err
	}
	if b.Authority, err = pki.ParseAuthority(entries[authorityEntry]); err == nil && entries[nextEntry] != nil {
		b.Next, err = pki.ParseAuthority(entries[nextEntry])
	}
	return b, err
}

// unpack returns the archive's known entries by name. It reads r to its end, which authenticates all of it.
func unpack(r io.Reader) (map[string][]byte, error) {
	plain, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(64<<20))
	if err != nil {
		return nil, err
	}
	defer plain.Close()
	entries, archive := map[string][]byte{}, tar.NewReader(plain)
	for {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			_, err = io.Copy(io.Discard, plain)
			return entries, err
		}
		if err != nil {
			return nil, err
		}
		switch h.Name {
		case headerEntry, recordEntry, authorityEntry, nextEntry:
			if entries[h.Name], err = io.ReadAll(io.LimitReader(archive, maxEntry)); err != nil {
				return nil, err
			}
		}
	}
}
