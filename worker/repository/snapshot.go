package repository

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/gob"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"math"
	"path"
	"slices"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sync/errgroup"

	"drover/internal/errs"
)

// A snapshot's object is the magic line, the header's length in 4 bytes, the header as JSON, the SHA-256 of all that,
// the body, and the body's SHA-256. The body is a gob stream of records, compressed, and encrypted with the header as
// its associated data. So the digests find damage without the key, and the key finds any change.
const (
	magic = "drover point\n"
	// Format is the version of the repository that this release writes. docs/compatibility.md lists it.
	Format    = 1
	maxHeader = 16 << 20
	// MostObject bounds the size of any object, in bytes.
	MostObject = 1 << 30
)

// Header is the part of a snapshot that can be read without the key.
type Header struct {
	Format int    `json:"format"`
	Name   string `json:"name"`
	Key    string `json:"key"` // its ID
	// Label is what the caller says of the snapshot.
	Label json.RawMessage `json:"label"`
	Size  int64           `json:"size"`  // of its content without holes, in bytes
	Packs []string        `json:"packs"` // the IDs of those that it uses
}

// Snapshot is a stored directory.
type Snapshot struct {
	Header
	// Stored is its share of the store, in bytes. A pack counts for the first snapshot that uses it.
	Stored int64
	// Suspect says that it is known to be damaged, or uses a pack that is missing or known to be damaged.
	Suspect bool
	// Unreadable says that it is suspect because the store does not hand out an object.
	Unreadable bool
	// Err is why its header cannot be read.
	Err error

	size int64 // of its object
}

// Object returns the name of its object in the store.
func (s Snapshot) Object() string { return path.Join(s.Key, pointsDir, s.Name) }

// record is an entry, or more runs of the entry before.
type record struct {
	Entry *Entry
	Runs  []run
	// Patches are those of the blocks in Runs.
	Patches []patch
}

// patch says that the block Gap blocks after the file's previous patch is to be XORed with a block of a pack.
type patch struct {
	Gap    int64
	Pack   int
	Number uint16
}

// ref is a block of a pack, as a part of a file.
type ref struct {
	at     int64 // in the file
	id     string
	number uint16
	patch  bool // of the block before
}

// run says that Count blocks of a file, from Gap blocks after the previous run, have consecutive numbers in a pack.
type run struct {
	Gap    int64
	Pack   int // an index of Header.Packs
	Number uint16
	Count  int
}

const (
	maxRuns    = 4096    // in a record, and as many patches
	bodyWindow = 1 << 20 // of its compression
	lastBlock  = math.MaxInt64 / blockSize
)

func digested(out []byte, from int) []byte {
	digest := sha256.Sum256(out[from:])
	return append(out, digest[:]...)
}

// undigested returns data without the digest at its end, if that fits.
func undigested(data []byte) ([]byte, bool) {
	n := len(data) - sha256.Size
	if n < 0 {
		return nil, false
	}
	return data[:n], sha256.Sum256(data[:n]) == [sha256.Size]byte(data[n:])
}

func encodeSnapshot(k *key, h Header, body []byte) ([]byte, error) {
	header, err := json.Marshal(h)
	if err != nil {
		return nil, err
	}
	head := digested(append(binary.BigEndian.AppendUint32([]byte(magic), uint32(len(header))), header...), 0)
	if len(head) > maxHeader || len(head)+len(body) > MostObject-1024 {
		return nil, errs.New(errs.Refused, "the list of its files and blocks takes %d MB, which is too much", (len(head)+len(body))/1e6)
	}
	return digested(k.aead.Seal(slices.Clone(head), nil, body, head), len(head)), nil
}

// headLength returns where the body begins, judging by the first bytes of a snapshot; 0 if they are none.
func headLength(first []byte) int64 {
	rest, ok := bytes.CutPrefix(first, []byte(magic))
	if !ok || len(rest) < 4 || binary.BigEndian.Uint32(rest) > maxHeader {
		return 0
	}
	return int64(len(magic) + 4 + int(binary.BigEndian.Uint32(rest)) + sha256.Size)
}

// parseHeader reads the header from the first bytes of an object.
func (r *Repository) parseHeader(object string, first []byte) (h Header, err error) {
	head, ok := undigested(first[:min(headLength(first), int64(len(first)))])
	if !ok || len(head) < len(magic)+4 {
		return h, damaged(r.name(object), "its header cannot be read")
	}
	err = json.Unmarshal(head[len(magic)+4:], &h)
	switch {
	case h.Format > Format:
		return h, errs.New(errs.Refused, "%s has format %d, which this release does not know", r.name(object), h.Format).WithNext("upgrade this host")
	case err != nil || h.Format < 1 || h.Size < 0 || h.Size%blockSize != 0:
		return h, damaged(r.name(object), "its header cannot be read")
	case Snapshot{Header: h}.Object() != object:
		return h, damaged(r.name(object), "it has the content of another point")
	}
	return h, nil
}

// headersOf returns the snapshots of a key, sorted by name. It fails if the store denies them all, but one that it denies
// does not hide the others.
func (r *Repository) headersOf(ctx context.Context, l *listing) ([]Snapshot, error) {
	all, denied := make([]Snapshot, len(l.points)), make([]error, len(l.points))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(atOnce)
	for i, o := range l.points {
		g.Go(func() (err error) {
			if all[i], err = r.header(ctx, o); Denied(err) {
				all[i], denied[i] = unknownSnapshot(o, err), err
				return nil
			}
			return errs.Except(err, fs.ErrNotExist) // it was removed meanwhile
		})
	}
	err := g.Wait()
	if err == nil && len(denied) > 0 && !slices.Contains(denied, nil) {
		err = denied[0]
	}
	all = slices.DeleteFunc(all, func(s Snapshot) bool { return s.Name == "" })
	slices.SortFunc(all, byName)
	return all, err
}

// unknownSnapshot returns what is known of a snapshot whose header cannot be read.
func unknownSnapshot(o Object, why error) Snapshot {
	key, _, name, _ := parts(o.Name)
	return Snapshot{Header: Header{Name: name, Key: key}, Stored: o.Size, size: o.Size, Err: why}
}

func (r *Repository) header(ctx context.Context, o Object) (Snapshot, error) {
	o.Archived = false // which does not change its content
	r.mu.Lock()
	s, known := r.headers[o]
	r.mu.Unlock()
	if known {
		return s, nil
	}
	first, err := r.get(ctx, o.Name, 0, min(o.Size, 32<<10))
	if need := min(headLength(first), o.Size); err == nil && need > int64(len(first)) {
		first, err = r.get(ctx, o.Name, 0, need)
	}
	if err != nil && !errors.Is(err, ErrDamaged) {
		return s, err
	}
	s = Snapshot{Stored: o.Size, size: o.Size, Err: err}
	if err == nil {
		s.Header, s.Err = r.parseHeader(o.Name, first)
	}
	if s.Err != nil {
		return unknownSnapshot(o, s.Err), nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.headers[o] = s
	return s, nil
}

// sealedBody reads a snapshot's object, and checks what can be checked without the key.
func (r *Repository) sealedBody(ctx context.Context, s Snapshot) (head, body []byte, err error) {
	if s.Err != nil {
		return nil, nil, s.Err
	}
	data, err := r.get(ctx, s.Object(), 0, min(s.size, MostObject))
	if errors.Is(err, fs.ErrNotExist) {
		err = errs.New(errs.NotFound, "%s has been removed", r.name(s.Object()))
	}
	if err != nil {
		return nil, nil, err
	}
	h, err := r.parseHeader(s.Object(), data)
	if err != nil {
		return nil, nil, err
	}
	head = data[:headLength(data)]
	body, ok := undigested(data[len(head):])
	if !ok || !slices.Equal(h.Packs, s.Packs) || !bytes.Equal(h.Label, s.Label) {
		return nil, nil, damaged(r.name(s.Object()), "it is not what was written")
	}
	return head, body, nil
}

// body is the authenticated records of a snapshot, still compressed.
type body struct {
	Snapshot
	data []byte
}

func (r *Repository) openBody(ctx context.Context, k *key, s Snapshot) (body, error) {
	if s.Key != k.id {
		return body{}, errs.New(errs.Refused, "it is encrypted by another key than the service's").
			WithNext("choose a point of this service: drover list points; a service that was removed has taken its key along")
	}
	head, sealed, err := r.sealedBody(ctx, s)
	if err != nil {
		return body{}, err
	}
	data, err := k.aead.Open(nil, nil, sealed, head)
	if err != nil {
		return body{}, damaged(r.name(s.Object()), "it is not what was written")
	}
	return body{s, data}, nil
}

// each calls entry for each entry, and block for each block of the entries for which that returned true.
func (b body) each(ctx context.Context, entry func(*Entry) (bool, error), block func(ref) error) error {
	z, err := zstd.NewReader(bytes.NewReader(b.data), zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(bodyWindow))
	if err != nil {
		return err
	}
	defer z.Close()
	records, wanted, c := gob.NewDecoder(z), false, cursor{left: b.Size / blockSize}
	for {
		var rec record
		if err := errors.Join(records.Decode(&rec), ctx.Err()); err != nil {
			return cmp.Or(ctx.Err(), errs.Except(err, io.EOF))
		}
		if rec.Entry != nil {
			if wanted, err = entry(rec.Entry); err != nil {
				return err
			}
			c.next, c.patched = 0, 0
		}
		if !wanted {
			continue
		}
		if err := c.blocks(b.Header, rec, block); err != nil {
			return err
		}
	}
}

// cursor is a place in the records. It counts in blocks.
type cursor struct {
	next    int64 // of the file, after the last run
	patched int64 // the file's last block with a patch
	left    int64 // of the snapshot's size
}

func (c *cursor) blocks(h Header, rec record, block func(ref) error) error {
	exists := func(pack int, number uint16, count int) bool {
		return pack >= 0 && pack < len(h.Packs) && count > 0 && count <= packBlocks-int(number)
	}
	patches := rec.Patches
	for _, run := range rec.Runs {
		if c.left -= int64(run.Count); !exists(run.Pack, run.Number, run.Count) || c.left < 0 || run.Gap < 0 || run.Gap > lastBlock-packBlocks-c.next {
			return damaged(h.Name, "it names a block that cannot exist")
		}
		c.next += run.Gap
		for i := range uint16(run.Count) {
			err := block(ref{c.next * blockSize, h.Packs[run.Pack], run.Number + i, false})
			if err == nil && len(patches) > 0 && c.patched+patches[0].Gap == c.next && exists(patches[0].Pack, patches[0].Number, 1) {
				err = block(ref{c.next * blockSize, h.Packs[patches[0].Pack], patches[0].Number, true})
				c.patched, patches = c.next, patches[1:]
			}
			if c.next++; err != nil {
				return err
			}
		}
	}
	if len(patches) > 0 {
		return damaged(h.Name, "it has a patch without a block")
	}
	return nil
}

func everyEntry(*Entry) (bool, error) { return true, nil }
