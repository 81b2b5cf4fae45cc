package repository

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"path"

	"golang.org/x/sys/unix"

	"drover/internal/crypto/atrest"
)

// A pack is its frames, its index, and the index's length in 4 bytes. A frame is 32 blocks, or fewer in the last one,
// sealed together. The index is sealed too: the number of blocks in 4 bytes, each block's number in 2, each block's sum,
// and each frame's length in 4. Numbers are big-endian.
const (
	blockSize   = atrest.BlockSize
	frameBlocks = 32
	packBlocks  = 16 << 10 // at most
	packBytes   = 16 << 20 // a pack ends with the frame that reaches it
	maxIndex    = 1 << 20
	// MostPack bounds a pack's size, in bytes.
	MostPack = 2 * packBytes
	idDigits = 24

	framePurpose = "frame"
)

// pack is the index of a pack.
type pack struct {
	object  string
	id      string
	size    int64
	numbers []uint16 // ascending
	sums    []sum
	ends    []uint32 // where each frame ends
}

func newID() string {
	var id [idDigits / 2]byte
	rand.Read(id[:]) // never fails
	return hex.EncodeToString(id[:])
}

// start returns where a frame begins.
func (p *pack) start(frame int) int64 {
	if frame == 0 {
		return 0
	}
	return int64(p.ends[frame-1])
}

// packer builds a pack in memory.
type packer struct {
	*pack
	key         *key
	data, frame []byte
}

func (w *packer) add(number uint16, s sum, block []byte) error {
	w.numbers, w.sums, w.frame = append(w.numbers, number), append(w.sums, s), append(w.frame, block...)
	if len(w.frame) < frameBlocks*blockSize {
		return nil
	}
	return w.endFrame()
}

func (w *packer) endFrame() (err error) {
	if len(w.frame) > 0 {
		w.data, err = w.key.seal(w.data, w.frame, framePurpose)
		w.ends, w.frame = append(w.ends, uint32(len(w.data))), w.frame[:0]
	}
	return err
}

func (w *packer) full() bool { return len(w.numbers) == packBlocks || len(w.data) >= packBytes }

// finish returns the pack's content, and gives it its name.
func (w *packer) finish() ([]byte, error) {
	if err := w.endFrame(); err != nil {
		return nil, err
	}
	index := binary.BigEndian.AppendUint32(nil, uint32(len(w.numbers)))
	for _, n := range w.numbers {
		index = binary.BigEndian.AppendUint16(index, n)
	}
	for _, s := range w.sums {
		index = append(index, s[:]...)
	}
	for i, end := range w.ends {
		index = binary.BigEndian.AppendUint32(index, end-uint32(w.start(i)))
	}
	data, err := w.key.seal(w.data, index, "index "+w.id)
	if err != nil {
		return nil, err
	}
	data = binary.BigEndian.AppendUint32(data, uint32(len(data)-len(w.data)))
	digest := sha256.Sum256(data)
	w.object, w.size = path.Join(w.key.id, packsDir, w.id+"-"+hex.EncodeToString(digest[:])), int64(len(data))
	return data, nil
}

// whole reports whether data is the content that a pack's name stands for.
func whole(object string, data []byte) bool {
	digest := sha256.Sum256(data)
	return path.Base(object)[idDigits+1:] == hex.EncodeToString(digest[:])
}

// get reads exactly a range of an object.
func (r *Repository) get(ctx context.Context, object string, at, size int64) ([]byte, error) {
	data, err := r.store.Get(ctx, object, at, size)
	switch {
	case errors.Is(err, ErrUnreadable):
		return nil, unreadable{err}
	case errors.Is(err, unix.EIO), errors.Is(err, unix.EBADMSG), errors.Is(err, unix.EUCLEAN):
		return nil, damaged(r.name(object), "%v", err)
	case err == nil && int64(len(data)) != size:
		return nil, damaged(r.name(object), "it is cut short")
	}
	return data, err
}

func (r *Repository) name(object string) string { return r.String() + "/" + object }

// readIndex reads the index of a pack.
func (r *Repository) readIndex(ctx context.Context, k *key, o Object) (*pack, error) {
	r.mu.Lock()
	p := r.indexes[o.Name]
	r.mu.Unlock()
	if p != nil && p.size == o.Size {
		return p, nil
	}
	bad := damaged(r.name(o.Name), "its index cannot be read")
	guess := min(o.Size, o.Size/64+4096) // enough, unless its blocks shrink to less than a third
	tail, err := r.get(ctx, o.Name, o.Size-guess, guess)
	if err != nil {
		return nil, err
	}
	if len(tail) < 4 {
		return nil, bad
	}
	length := int64(binary.BigEndian.Uint32(tail[len(tail)-4:])) + 4
	if length > min(o.Size, maxIndex) {
		return nil, bad
	}
	if length > guess {
		if tail, err = r.get(ctx, o.Name, o.Size-length, length); err != nil {
			return nil, err
		}
	}
	p = &pack{object: o.Name, id: path.Base(o.Name)[:idDigits], size: o.Size}
	index, err := k.open(nil, tail[int64(len(tail))-length:len(tail)-4], "index "+p.id)
	if err != nil || !p.parse(index) || p.start(len(p.ends)) != o.Size-length {
		return nil, bad
	}
	r.remember(p)
	return p, nil
}

func (r *Repository) remember(p *pack) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.CacheIndexes {
		r.indexes[p.object] = p
	}
}

func (p *pack) parse(index []byte) bool {
	if len(index) < 4 {
		return false
	}
	n := int(binary.BigEndian.Uint32(index))
	frames := (n + frameBlocks - 1) / frameBlocks
	if n > packBlocks || len(index) != 4+n*(2+len(sum{}))+4*frames {
		return false
	}
	numbers, sums, lengths := index[4:], index[4+2*n:], index[len(index)-4*frames:]
	p.numbers, p.sums, p.ends = make([]uint16, n), make([]sum, n), make([]uint32, frames)
	for i := range n {
		p.numbers[i], p.sums[i] = binary.BigEndian.Uint16(numbers[2*i:]), sum(sums[i*len(sum{}):])
		if p.numbers[i] >= packBlocks || i > 0 && p.numbers[i] <= p.numbers[i-1] {
			return false
		}
	}
	for i := range frames {
		end := p.start(i) + int64(binary.BigEndian.Uint32(lengths[4*i:]))
		if end > MostPack {
			return false
		}
		p.ends[i] = uint32(end)
	}
	return true
}
