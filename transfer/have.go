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
	// MostKept bounds the pages that a target may have from an earlier visit: 16 GiB.
	MostKept = 1 << 22
	// announceTimeout bounds how long a target tells of them: the source's first round waits for it, and its host's for that to open.
	announceTimeout = 5 * time.Second
)

// have is a HAVE frame.
type have struct {
	left uint32 // pages that further frames tell of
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

// decodeHave reads a HAVE frame. Only the last one has no page to tell of, if there was none at all.
func decodeHave(b []byte) (h have, err error) {
	const each = len(Digest{})
	if len(b) < haveHead || (len(b)-haveHead)%each != 0 {
		return h, protocol("HAVE of %d bytes", len(b))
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

// receiveCache hears which pages the target has from an earlier visit, and notes them in the table.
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

// announceCache tells the source which pages of an earlier visit stand in the store, by digests under its key: they are computed now, from what
// stands there. Over a slow link it does not tell of all.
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

// truncateCache makes the stock so many pages: the source will use the slots above for something else. One that has done so before it was
// told, as it must not, is told of all.
func (r *Receiver) truncateCache(pages int) {
	r.applying.Lock()
	defer r.applying.Unlock()
	if s := r.applier.store; s != nil && pages < s.cached && s.Used() == s.cached {
		s.sums, s.states, s.cached = s.sums[:pages+1], s.states[:pages+1], pages
	}
}

// nextHave is what a HAVE frame tells of the stock after so many pages of it. Nothing is written to the store meanwhile.
func (r *Receiver) nextHave(after int) have {
	r.applying.Lock()
	defer r.applying.Unlock()
	s := r.applier.store
	if s == nil || s.pages == nil { // closed meanwhile
		return have{}
	}
	n := min(s.cached-after, haveMost)
	if n <= 0 { // less: a greeting that this one has taken the place of had made the source wait too long, and has forgotten them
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
