package transfer

import (
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"

	"drover/internal/errs"
)

// Codec identifies a frame's compression. The values are part of the wire format.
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
	return None, errs.New(errs.Invalid, "unknown compression %q: use none, s2 or zstd", name)
}

// packing is a codec with a compression level. Higher levels are slower and decompress the same way.
//
// The two zstd levels shrink Redis documents to 19.2% and 17.2%, and Python objects to 11.5% and 9.8%. C's zstd -1,
// given all pages at once, reaches 18.7% and 11.4%.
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

// packer compresses and seals frames. It is not safe for concurrent use.
type packer struct {
	zstd    [packings]*zstd.Encoder // created on first use and reused; each takes megabytes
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

// pack builds a frame from the payload at buf[headSize:]. A payload that does not shrink by a sixteenth is sent
// uncompressed. inPlace reports that the frame reuses buf. Otherwise it gets a buffer of about its own size, because it
// may wait long for its acknowledgement.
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

// shrink compresses into the scratch buffer. It does nothing for packNone.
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

// cost measures the packing of a sample.
func (p *packer) cost(sample []byte, way packing) packCost {
	began := time.Now()
	n := len(sample)
	if way != packNone {
		n = min(n, len(p.shrink(sample, way)))
	}
	return packCost{time.Since(began).Seconds() / float64(len(sample)), float64(n) / float64(len(sample))}
}

// unpacker decompresses frames. It is not safe for concurrent use.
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

// unpack returns a frame's payload, which may alias f.body. It never exceeds f.raw, which readFrame has checked.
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
		return room, nil // with its full capacity, which putBuffer needs
	}
	return out, nil
}
