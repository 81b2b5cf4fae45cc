package transfer

import (
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"

	"drover/internal/errs"
)

// Codec says how a frame's payload is packed. The numbers stand on the wire.
type Codec uint8

const (
	None Codec = 0
	S2   Codec = 1
	Zstd Codec = 2
)

func (c Codec) known() bool { return c <= Zstd }

func (c Codec) String() string { return [...]string{"none", "s2", "zstd"}[min(c, Zstd)] }

// ParseCodec reads "none", "s2" or "zstd"; "" is Zstd.
func ParseCodec(name string) (Codec, error) {
	if name == "" {
		return Zstd, nil
	}
	for c := None; c.known(); c++ {
		if c.String() == name {
			return c, nil
		}
	}
	return None, errs.New(errs.Invalid, "compression %q: it is none, s2 or zstd", name)
}

// packing is a way to pack: a codec, and how hard it tries. The better one compresses, the slower it is; all ways of one
// codec are unpacked alike. On redis' documents zstd makes 19.2 and 17.2 % of a page with the two efforts, and C's zstd -1, which
// has all pages at once, 18.7 %; on Python's objects 11.5 and 9.8 % to its 11.4 %.
type packing uint8

const (
	packNone packing = iota
	packS2
	packZstd
	packZstdMost
	packings
)

func (w packing) codec() Codec { return [...]Codec{None, S2, Zstd, Zstd}[w] }

func (w packing) level() zstd.EncoderLevel {
	return [...]zstd.EncoderLevel{packZstd: zstd.SpeedFastest, packZstdMost: zstd.SpeedBetterCompression}[w]
}

// packer packs frames; it is used by one goroutine.
type packer struct {
	zstd    [packings]*zstd.Encoder // made when first used, and kept: one takes megabytes
	scratch []byte
}

func (p *packer) encoder(way packing) *zstd.Encoder {
	if p.zstd[way] != nil {
		return p.zstd[way]
	}
	// A frame is its own stream, and its CRC is in the header.
	enc, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(way.level()), zstd.WithEncoderConcurrency(1),
		zstd.WithWindowSize(1<<20), zstd.WithEncoderCRC(false), zstd.WithLowerEncoderMem(true))
	if err != nil {
		panic("transfer: zstd refuses its options: " + err.Error()) //nolint:forbidigo // the options are constants
	}
	p.zstd[way] = enc
	return enc
}

// pack makes a frame of a payload that begins at headSize of buf. A payload that does not shrink by a sixteenth goes as it
// is. inPlace says that the frame is buf itself; else it has a buffer not much larger than itself, because it may wait long for its
// acknowledgement.
func (p *packer) pack(buf []byte, t FrameType, way packing) (frame []byte, inPlace bool) {
	payload, codec := buf[headSize:], way.codec()
	out := p.shrink(payload, way)
	raw := len(payload)
	switch {
	case codec != None && len(out) < raw-raw/16:
	case len(buf) > cap(buf)/2:
		return seal(buf, t, None, raw), true
	default:
		codec, out = None, payload
	}
	frame = getBuffer(headSize + len(out))
	copy(frame[headSize:], out)
	return seal(frame, t, codec, raw), false
}

// shrink packs into the scratch buffer; without a codec there is nothing to do.
func (p *packer) shrink(payload []byte, way packing) []byte {
	if p.scratch == nil {
		p.scratch = make([]byte, 0, s2.MaxEncodedLen(putMax)) // zstd needs less
	}
	out := p.scratch
	switch way.codec() {
	case S2:
		out = s2.Encode(out[:cap(out)], payload)
	case Zstd:
		out = p.encoder(way).EncodeAll(payload, out)
	}
	return out
}

// cost is what it costs to pack a sample.
func (p *packer) cost(sample []byte, way packing) packCost {
	began := time.Now()
	n := len(sample)
	if way != packNone {
		n = min(n, len(p.shrink(sample, way)))
	}
	return packCost{time.Since(began).Seconds() / float64(len(sample)), float64(n) / float64(len(sample))}
}

// unpacker unpacks frames; it is used by one goroutine.
type unpacker struct{ zstd *zstd.Decoder }

func newUnpacker() *unpacker {
	dec, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecodeAllCapLimit(true),
		zstd.WithDecoderMaxMemory(4<<20), zstd.WithDecoderMaxWindow(4<<20), zstd.WithDecoderLowmem(true))
	if err != nil {
		panic("transfer: zstd refuses its options: " + err.Error()) //nolint:forbidigo // the options are constants
	}
	return &unpacker{dec}
}

func (u *unpacker) close() { u.zstd.Close() }

// unpack gives a frame's payload, never longer than the frame says, which readFrame has bounded: it may be the body itself.
func (u *unpacker) unpack(f *frame) ([]byte, error) {
	if f.codec == None {
		return f.body, nil
	}
	room := getBuffer(f.raw)
	var out []byte
	var err error
	switch f.codec {
	case S2:
		var n int
		if n, err = s2.DecodedLen(f.body); err == nil && n == f.raw {
			out, err = s2.Decode(room, f.body)
		}
	case Zstd:
		out, err = u.zstd.DecodeAll(f.body, room[:0:f.raw])
	}
	if err != nil {
		return nil, errs.New(errs.Failed, "unpack %s: %w: %w", f.kind, ErrCorrupt, err)
	}
	if len(out) != f.raw {
		return nil, errs.New(errs.Failed, "unpack %s: %d bytes, not %d: %w", f.kind, len(out), f.raw, ErrCorrupt)
	}
	if len(out) > 0 && &out[0] == &room[0] {
		return room, nil // with its full capacity, by which giveBack knows it
	}
	return out, nil
}
