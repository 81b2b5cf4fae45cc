package transfer

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"drover/internal/errs"
)

const (
	// MostKept limits the cached pages that a target may offer to 16 GiB.
	MostKept = 1 << 22
	// announceTimeout limits how long a target announces cached pages. The source cannot finish opening its session or
	// start the first round until then.
	announceTimeout = 5 * time.Second
)

// have is a HAVE frame.
type have struct {
	left uint32 // pages in later frames
	room uint32 // slots
	sums []Digest
}

func (h have) encode() []byte {
	b := make([]byte, 0, haveHead+len(h.sums)*len(Digest{}))
	b = binary.LittleEndian.AppendUint32(b, h.left)
	b = binary.LittleEndian.AppendUint32(b, h.room)
	for i := range h.sums {
		b = append(b, h.sums[i][:]...)
	}
	return b
}

// decodeHave decodes a HAVE frame. Only the last one may be empty.
func decodeHave(b []byte) (h have, err error) {
	const each = len(Digest{})
	if len(b) < haveHead || (len(b)-haveHead)%each != 0 {
		return h, protocol("HAVE has an invalid length of %d bytes", len(b))
	}
	h.left, h.room = binary.LittleEndian.Uint32(b), binary.LittleEndian.Uint32(b[4:])
	n := (len(b) - haveHead) / each
	if n > haveMost || n == 0 && h.left > 0 {
		return h, protocol("HAVE lists %d pages, and %d are left", n, h.left)
	}
	h.sums = make([]Digest, 0, n)
	for sum := range slices.Chunk(b[haveHead:], each) {
		h.sums = append(h.sums, Digest(sum))
	}
	return h, nil
}

// receiveCache reads the digests of the target's cached pages into the table.
func (s *Sender) receiveCache(rw io.ReadWriteCloser, table *pageTable) error {
	defer context.AfterFunc(s.ctx, func() { rw.Close() })()
	late := time.AfterFunc(helloTimeout, func() { rw.Close() })
	defer late.Stop()
	for told, all := 0, 0; ; {
		h, err := s.out.readHave(rw)
		if err != nil {
			return err
		}
		late.Reset(helloTimeout)
		if told == 0 {
			all = len(h.sums) + int(h.left)
			table.cached.room = min(h.room, table.limit)
		}
		told += len(h.sums)
		if all > MostKept || told+int(h.left) > all {
			return protocol("HAVE lists pages %d to %d of %d, and %d are left", told-len(h.sums), told, all, h.left)
		}
		for _, sum := range h.sums {
			if err := table.addCached(sum); err != nil {
				return errs.New(errs.Failed, "note the pages that the target has: %w", err)
			}
		}
		if h.left == 0 {
			s.count.kept(told)
			return nil
		}
	}
}

// readHave reads a HAVE frame.
func (o *outbox) readHave(r io.Reader) (have, error) {
	f, err := readFrame(r, true)
	switch {
	case errors.Is(err, io.EOF):
		return have{}, lost(err)
	case err != nil:
		return have{}, err
	case f.kind == fFail:
		return have{}, decodeFailure(f.body)
	case f.kind != fHave || f.codec != None:
		return have{}, protocol("%s arrived before the last HAVE", f.kind)
	}
	return decodeHave(f.body)
}

// announceCache sends the digests of the cached pages in the store. It computes them now, with this stream's key. On a
// slow link it stops after announceTimeout.
func (r *Receiver) announceCache(w io.Writer) error {
	for began, told := time.Now(), 0; ; {
		if time.Since(began) > announceTimeout {
			r.truncateCache(told)
		}
		h := r.nextHave(told)
		if _, err := w.Write(plainFrame(fHave, h.encode())); err != nil {
			return lost(err)
		}
		if told += len(h.sums); h.left == 0 {
			return nil
		}
	}
}

// truncateCache keeps only the first cached pages, because the source will reuse the slots above them. It does nothing
// if the source has already written slots, in violation of the protocol.
func (r *Receiver) truncateCache(pages int) {
	r.applying.Lock()
	defer r.applying.Unlock()
	if s := r.applier.store; s != nil && pages < s.cached && s.Used() == s.cached {
		s.sums, s.states, s.cached = s.sums[:pages+1], s.states[:pages+1], pages
	}
}

// nextHave builds the HAVE frame that follows the first after cached pages. It blocks writes to the store meanwhile.
func (r *Receiver) nextHave(after int) have {
	r.applying.Lock()
	defer r.applying.Unlock()
	s := r.applier.store
	if s == nil || s.pages == nil { // closed meanwhile
		return have{}
	}
	n := min(s.cached-after, haveMost)
	if n <= 0 { // negative if the connection that this one replaced has timed out and truncated the cache
		return have{room: s.room.Memory}
	}
	sums := s.sums[after+1:][:n]
	var all sync.WaitGroup
	for at := 0; at < n; at += haveMost / unpackers {
		some := sums[at:min(n, at+haveMost/unpackers)]
		all.Go(func() {
			for i := range some {
				some[i] = r.applier.digest.page(s.page(uint32(after + 1 + at + i)))
			}
		})
	}
	all.Wait()
	return have{left: uint32(s.cached - after - n), room: s.room.Memory, sums: slices.Clone(sums)}
}
