package repository

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"hash"
	"sync"

	"github.com/klauspost/compress/zstd"

	"drover/internal/crypto/atrest"
	"drover/internal/errs"
)

// sum identifies a block's content. It is keyed, so nobody can test whether a known block is stored, or make two collide.
type sum [16]byte

// key is what a repository derives from a workload's key.
type key struct {
	id     string
	aead   cipher.AEAD
	summer sync.Pool
}

func deriveKey(from *atrest.Key) (*key, error) {
	if from == nil {
		return nil, errs.New(errs.Refused, "it is encrypted, and no key came with the order").
			WithNext("the coordinators have the key as long as they know the service; otherwise the recovery key opens it: see drover take-over --help")
	}
	both, err := hkdf.Key(sha256.New, from.Secret(), nil, "drover: repository 1", 64)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(both[:32])
	if err != nil {
		return nil, err
	}
	k := &key{id: from.ID()}
	k.summer.New = func() any { return &summer{Hash: hmac.New(sha256.New, both[32:])} }
	k.aead, err = cipher.NewGCMWithRandomNonce(block)
	return k, err
}

type summer struct {
	hash.Hash
	out [sha256.Size]byte
}

func (k *key) sum(block []byte) sum {
	s := k.summer.Get().(*summer)
	defer k.summer.Put(s)
	s.Reset()
	s.Write(block)
	return sum(s.Sum(s.out[:0]))
}

var (
	compressor = sync.OnceValues(func() (*zstd.Encoder, error) {
		return zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderCRC(false), zstd.WithWindowSize(frameBlocks*blockSize), zstd.WithEncoderConcurrency(2))
	})
	decompressor = sync.OnceValues(func() (*zstd.Decoder, error) { return zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxIndex)) })
)

// seal compresses and encrypts plain, and appends it to out. It opens only with the same purpose.
func (k *key) seal(out, plain []byte, purpose string) ([]byte, error) {
	z, err := compressor()
	if err != nil {
		return nil, err
	}
	return k.aead.Seal(out, nil, z.EncodeAll(plain, make([]byte, 0, len(plain)+64)), []byte(purpose)), nil
}

// open undoes seal, and appends the result to out.
func (k *key) open(out, sealed []byte, purpose string) ([]byte, error) {
	z, err := decompressor()
	if err != nil {
		return nil, err
	}
	packed, err := k.aead.Open(nil, nil, sealed, []byte(purpose))
	if err != nil {
		return nil, err
	}
	return z.DecodeAll(packed, out)
}
