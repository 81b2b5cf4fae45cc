package points

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"hash"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/crypto/atrest"
	"drover/internal/crypto/keyring"
	"drover/internal/errs"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
	"drover/worker/files/mirror"
)

// The seal of a point is an encrypted file. Its first block is a signed head, which names the point and has the digest of
// the rest: the point's mirror.Inventory. Each point appends its changes to that, and replaces the head.

const (
	sealFile   = memoryDir + "/seal"
	sealFormat = 1
	// An inventory is written anew when it has grown by its first size and by sealSlack bytes.
	sealSlack = 1 << 20
)

// identity is what tells a point from all others with the same key.
type identity struct {
	Workload string          `json:"workload"`
	Epoch    migration.Epoch `json:"epoch"`
	Number   uint64          `json:"number"`
	Time     int64           `json:"time"` // in nanoseconds since 1970
	Hold     uint64          `json:"hold"`
}

func identityOf(p workerapi.Point) identity {
	return identity{p.Workload, p.Epoch, p.Number, p.Time.UnixNano(), p.Hold}
}

type sealHead struct {
	Format int `json:"format"`
	identity
	Size   int64  `json:"size"`  // of the inventory
	First  int64  `json:"first"` // its size when it was last written anew
	SHA256 []byte `json:"sha256"`
}

// seal is that of one directory, ready to be checked or continued.
type seal struct {
	sealHead
	key       *atrest.Key
	inventory *mirror.Inventory
	sum       hash.Hash // of the stored inventory; nil if none is stored
	tail      []byte    // its last block, if that is not full
}

// commit stores the changes of the inventory, and says that the directory now has p. It flushes nothing. s may
// be nil.
func (s *seal) commit(dir string, p workerapi.Point) (err error) {
	if s == nil {
		return nil
	}
	f, err := createSeal(dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	more := s.inventory.Changes()
	if s.sum == nil || s.Size+int64(len(more)) > 2*s.First+sealSlack {
		more = s.inventory.Encode()
		s.sum, s.tail, s.Size, s.First = sha256.New(), nil, 0, int64(len(more))
	}
	at, blocks := atrest.BlockSize+s.Size-int64(len(s.tail)), append(s.tail, more...) //nolint:gocritic // the tail is replaced
	s.sum.Write(more)
	s.Size += int64(len(more))
	s.tail = bytes.Clone(blocks[len(blocks)/atrest.BlockSize*atrest.BlockSize:])
	s.Format, s.identity, s.SHA256 = sealFormat, identityOf(p), s.sum.Sum(nil)
	head, err := json.Marshal(s.sealHead)
	if err != nil {
		return err
	}
	first, out := make([]byte, atrest.BlockSize), atrest.Open(f, s.key)
	copy(first, append(s.key.Sign(append([]byte("seal "), head...)), head...))
	if err := out.Truncate(atrest.BlockSize + s.Size); err != nil {
		return err
	}
	if _, err := out.WriteAt(blocks, at); err != nil {
		return err
	}
	_, err = out.WriteAt(first, 0)
	return err
}

func createSeal(dir string) (*os.File, error) {
	if err := os.MkdirAll(filepath.Join(dir, memoryDir), 0o700); err != nil {
		return nil, err
	}
	return os.OpenFile(filepath.Join(dir, sealFile), os.O_CREATE|os.O_RDWR|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0o600)
}

var errSeal = atrest.Damage{What: sealFile + ", the list of its files, is damaged"}

// openSeal returns the seal of a directory with its head alone. The caller closes the file.
func openSeal(dir string, key *atrest.Key) (*seal, *atrest.File, error) {
	f, err := os.OpenFile(filepath.Join(dir, sealFile), os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	switch {
	case errs.Except(err, fs.ErrNotExist, unix.ENOTDIR, unix.ELOOP) != nil:
		return nil, nil, atrest.AsDamage(err)
	case err != nil:
		return nil, nil, atrest.Damage{What: sealFile + ", the list of its files, is missing"}
	}
	s, in, first := &seal{key: key}, atrest.Open(f, key), make([]byte, atrest.BlockSize)
	_, err = in.ReadAt(first, 0)
	head := bytes.TrimRight(first[sha256.Size:], "\x00")
	switch {
	case err != nil, !hmac.Equal(first[:sha256.Size], key.Sign(append([]byte("seal "), head...))), json.Unmarshal(head, &s.sealHead) != nil:
		err = errSeal
	case s.Format > sealFormat:
		err = errs.New(errs.Refused, "its seal has format %d, which this release does not know", s.Format).
			WithNext("restore it on a host with the release that stored it")
	}
	if err != nil {
		f.Close()
		return nil, nil, err
	}
	return s, in, nil
}

// readSeal reads all of a directory's seal.
func readSeal(dir string, key *atrest.Key) (*seal, error) {
	s, in, err := openSeal(dir, key)
	if err != nil {
		return nil, err
	}
	defer in.OS().Close()
	if info, err := in.OS().Stat(); err != nil || !atrest.IsSize(info.Size()) || atrest.SizeOf(info.Size()) != atrest.BlockSize+s.Size {
		return nil, errSeal
	}
	if _, err := in.ReadSegment((atrest.BlockSize+s.Size-1)/atrest.SegmentSize, func(int64, []byte) error { return nil }); err != nil {
		return nil, errSeal // it has rows beyond its end
	}
	stored := make([]byte, s.Size)
	if _, err := in.ReadAt(stored, atrest.BlockSize); err != nil {
		return nil, errSeal
	}
	s.sum, s.tail = sha256.New(), bytes.Clone(stored[len(stored)/atrest.BlockSize*atrest.BlockSize:])
	if s.sum.Write(stored); !bytes.Equal(s.sum.Sum(nil), s.SHA256) {
		return nil, errSeal
	}
	s.inventory, err = mirror.DecodeInventory(stored)
	return s, err
}

// isOf fails unless the seal is that of p.
func (s *seal) isOf(p workerapi.Point) error {
	if s.identity == identityOf(p) {
		return nil
	}
	return atrest.Damage{What: "its files are those of another point, from " + time.Unix(0, s.Time).UTC().Format(time.DateTime) + " UTC"}
}

// sealedKey returns the key of the sealed point p. Its description tells a damaged key-id from a key that the ring lacks.
func sealedKey(dir string, p workerapi.Point, ring *atrest.Key) (*atrest.Key, error) {
	if keyOf(dir) != p.KeyID {
		return nil, atrest.Damage{What: keyFile + " is missing or damaged"}
	}
	if key := ring.For(p.KeyID); key != nil {
		return key, nil
	}
	return nil, errNoKey
}

// checkIdentity fails if a directory that should have the sealed point p has another one. Without the key it cannot tell.
func checkIdentity(dir string, p workerapi.Point, secret keyring.Secret) error {
	ring, err := atrest.NewKey(secret)
	if !p.Sealed || err != nil {
		return err
	}
	key, err := sealedKey(dir, p, ring)
	if err != nil {
		return errs.Except(err, errNoKey)
	}
	s, f, err := openSeal(dir, key)
	if err != nil {
		return err
	}
	f.OS().Close()
	return s.isOf(p)
}

// isSealed reports whether the point in a directory has a seal, or should have.
func isSealed(dir string) bool {
	p, _ := readPoint(dir) // only a base and the older points have a description
	return p.Sealed || hasFile(dir, sealFile)
}

func hasFile(dir, name string) bool {
	_, err := os.Lstat(filepath.Join(dir, name))
	return err == nil
}

// unsealed reports whether a path in a point's directory is one of the store's own files.
func unsealed(path string) bool { return path == sealFile || path != memoryDir && Apart(path) }

// Reseal seals a directory that has just been filled with p.
func Reseal(ctx context.Context, dir string, key *atrest.Key, p workerapi.Point) error {
	f, err := createSeal(dir) // first: it changes the time of its directory
	if err != nil {
		return err
	}
	f.Close()
	s, err := sealAsFound(ctx, dir, key)
	if err != nil {
		return err
	}
	return s.commit(dir, p)
}

// sealAsFound returns a seal that takes a directory as it is.
func sealAsFound(ctx context.Context, dir string, key *atrest.Key) (*seal, error) {
	d, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	s := &seal{key: key}
	s.inventory, err = mirror.TakeInventory(ctx, mirror.Volume{Dir: d, Key: key, Skip: unsealed})
	return s, atrest.AsDamage(err)
}

// checking calls f with a Checker of the sealed directory.
func (s *seal) checking(dir string, how mirror.Reading, f func(mirror.Checker) error) error {
	d, err := os.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if errs.Except(err, fs.ErrNotExist, unix.ENOTDIR) != nil {
		return atrest.AsDamage(err)
	} else if err != nil {
		return atrest.Damage{What: "its directory is missing"}
	}
	defer d.Close()
	skip := func(path string) bool { return path == memoryDir || unsealed(path) } // a tree may have no memory there
	return f(mirror.Checker{Volume: mirror.Volume{Dir: d, Key: s.key, Inventory: s.inventory, Skip: skip}, Reading: how})
}

// Check reads all of the point in a directory from the disk. key is what KeyFor returns. It reports damage as
// workerapi.Damaged. Of a point without a seal it can only tell whether the blocks decrypt.
func Check(ctx context.Context, dir string, key *atrest.Key) error {
	return Reported(check(ctx, dir, key, mirror.Disk))
}

// CheckLayout is Check without decrypting the content. If it passes, a read of any file gives the right data or fails.
func CheckLayout(ctx context.Context, dir string, key *atrest.Key) error {
	return Reported(check(ctx, dir, key, mirror.Tables))
}

func check(ctx context.Context, dir string, key *atrest.Key, how mirror.Reading) error {
	if !isSealed(dir) {
		return checkUnsealed(ctx, dir, key, how)
	}
	if key == nil {
		return atrest.Damage{What: keyFile + " is missing"}
	}
	s, err := readSeal(dir, key)
	if err != nil {
		return err
	}
	return s.checking(dir, how, func(c mirror.Checker) error { return c.All(ctx) })
}

// Reported turns an error that is due to a point's damaged files into a workerapi.Damaged. It returns others as they are.
func Reported(err error) error {
	if what := damageIn(err); what != "" && workerapi.DamageIn(err) == "" {
		return workerapi.Damaged(what)
	}
	return err
}

// damageIn returns the damage that an error is due to, or "".
func damageIn(err error) string {
	if d, ok := errors.AsType[atrest.Damage](err); ok {
		return d.What
	}
	return workerapi.DamageIn(err)
}
