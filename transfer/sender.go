package transfer

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"drover/internal/errs"
	"drover/internal/model/migration"
)

// Window bounds the bytes that are sent or ready to be sent and not yet acknowledged.
const Window = 16 << 20

const (
	hashers = 2
	packers = 2
)

// SenderConfig configures a Sender.
type SenderConfig struct {
	Migration   migration.ID
	Epoch       migration.Epoch
	Slots       uint32        // maximum number of target slots to use; 0 for all that it grants
	Features    uint8         // feature bits to negotiate with the target
	Compression string        // "none", "s2", "zstd", or "" to adapt to the bottleneck
	Limiter     *rate.Limiter // of the bytes on the wire, nil for none; see SetLimit
	// Redial opens another connection, to replace a lost one or to add a lane. After a loss it is retried with backoff
	// until it succeeds or the stream's context is done. It may be called concurrently. If it is nil, the stream uses
	// one connection and fails when that is lost.
	Redial func(ctx context.Context) (io.ReadWriteCloser, error)
}

// Sender is the source's end of a page stream. Only Progress and Close are safe for concurrent use. A call rejected
// with errs.Invalid or errs.Conflict changes nothing. Any other failure closes the connection and makes all later calls
// fail.
type Sender struct {
	config SenderConfig
	ctx    context.Context
	fail   context.CancelCauseFunc
	all    sync.WaitGroup

	line    atomic.Pointer[pipeline] // nil once closed
	release func() error             // frees the planner's memory; idempotent
	granted uint32                   // slots
	out     *outbox
	codec   *chooser
	digest  *digester

	rounds uint32
	final  bool // the final pass has begun
	ended  bool // Finish has been called
	count  counters
	meter  Meter // bytes on the wire
}

// RoundReport summarizes a round or the final pass.
type RoundReport struct {
	Round        int
	PagesOffered uint64
	PagesSent    uint64 // content the target lacked
	PagesPatched uint64 // part of PagesSent: sent as a patch of the address's previous content
	BytesSaved   uint64 // by patching, before compression
	PagesKnown   uint64 // content it had
	PagesFound   uint64 // part of PagesKnown: found in the page cache, each counted once
	PagesZero    uint64
	FileBytes    uint64
	WireBytes    uint64
	Took         time.Duration // since the last round's end
	Trip         time.Duration // shortest round trip of a HELLO or ROUND
}

// Progress holds a stream's cumulative statistics.
type Progress struct {
	Rounds       int
	PagesOffered uint64 // over all rounds
	PagesSent    uint64
	PagesPatched uint64 // of PagesSent, as in RoundReport
	BytesSaved   uint64
	PagesKnown   uint64
	PagesFound   uint64 // part of PagesKept that the tree uses
	PagesKept    uint64 // size of the target's page cache at the start
	PagesZero    uint64
	FileBytes    uint64
	WireBytes    uint64
	AckedBytes   uint64  // applied by the target
	WaitingBytes uint64  // sent or ready to be sent, and not applied
	Rate         float64 // bytes a second on the wire, over the last two seconds
	SlotsUsed    uint64  // on the target
	Slots        uint64
	Reconnects   int
	Lanes        int    // connections at once
	Compression  string // in use now
}

// NewSender opens a stream on rw and takes ownership of rw. It returns when the target has accepted. The stream lasts
// until Finish, Close or the end of ctx.
func NewSender(ctx context.Context, rw io.ReadWriteCloser, config SenderConfig) (*Sender, error) {
	codec, err := ParseCodec(config.Compression)
	if err != nil {
		rw.Close()
		return nil, err
	}
	s := &Sender{
		config: config, codec: newChooser(codec, config.Compression != ""),
	}
	s.ctx, s.fail = context.WithCancelCause(ctx)
	key := newKey()
	if s.digest, err = newDigester(key); err != nil {
		rw.Close()
		return nil, err
	}
	s.out = newOutbox(&s.meter, s.codec, config, key)
	s.granted, err = s.out.greet(s.ctx, rw, false, 0)
	if err != nil {
		rw.Close()
		s.fail(err)
		return nil, err
	}
	if config.Slots > 0 {
		s.granted = min(s.granted, config.Slots)
	}
	line, err := newPipeline(s.ctx, s.granted, s.digest, &s.count)
	if err != nil {
		rw.Close()
		s.fail(err)
		return nil, err
	}
	s.release = sync.OnceValue(line.plan.table.close)
	if err := s.receiveCache(rw, line.plan.table); err != nil {
		rw.Close()
		s.fail(err)
		return nil, errors.Join(err, s.release())
	}
	s.line.Store(line)
	s.start(line, rw)
	return s, nil
}

// start starts the goroutines of the pipeline and the connection.
func (s *Sender) start(line *pipeline, rw io.ReadWriteCloser) {
	for range hashers {
		s.all.Go(func() { line.hashing.work(s.ctx, func(b *block) { b.hash(s.digest) }) })
	}
	s.all.Go(func() { s.fail(line.hashing.each(s.ctx, line.planned)) })
	for range packers {
		s.all.Go(func() {
			p := new(packer)
			line.packing.work(s.ctx, func(f *outFrame) { f.pack(p, s.codec) })
		})
	}
	s.all.Go(func() {
		s.fail(line.packing.each(s.ctx, func(f *outFrame) error { return s.out.add(s.ctx, f.sealed) }))
	})
	s.all.Go(func() { s.fail(s.out.run(s.ctx, rw)) })
}

// Features returns the bits of SenderConfig.Features that the target supports.
func (s *Sender) Features() uint8 { return s.out.targetState().features & s.config.Features }

// Offer sends the pages that the target lacks. Call it only before the final pass. data holds at most MaxRun whole
// pages and is not retained.
func (s *Sender) Offer(space Space, addr uint64, data []byte) error {
	if s.final {
		return errs.New(errs.Conflict, "offer pages: the final pass has begun: %w", ErrMisuse)
	}
	return s.pages(item{op: opOffer, space: space, addr: addr}, data)
}

// Place is like Offer, and also lets the target prepare the space while the tree runs. The target must be a Placer.
func (s *Sender) Place(space Space, addr uint64, data []byte) error {
	if s.final {
		return errs.New(errs.Conflict, "place pages: the final pass has begun: %w", ErrMisuse)
	}
	return s.pages(item{op: opPlace, space: space, addr: addr}, data)
}

// Drop forgets a space, for example that of an exited process, so that its slots can be reused.
func (s *Sender) Drop(space Space) error {
	if s.final {
		return errs.New(errs.Conflict, "drop a space: the final pass has begun: %w", ErrMisuse)
	}
	return s.add(item{op: opDrop, space: space}, nil)
}

// EndRound waits until the target has everything offered so far. The report's WireBytes arrived within Took, which
// gives the link rate.
func (s *Sender) EndRound(ctx context.Context) (RoundReport, error) {
	if s.final {
		return RoundReport{}, errs.New(errs.Conflict, "end a round: the final pass has begun: %w", ErrMisuse)
	}
	s.rounds++
	round, asked := s.rounds, time.Now()
	if err := s.add(item{op: opRound, n: uint64(round)}, nil); err != nil {
		return RoundReport{}, err
	}
	if err := s.flush(); err != nil {
		return RoundReport{}, err
	}
	if err := s.await(ctx, func(st state) bool { return st.rounds >= round }); err != nil {
		return RoundReport{}, err
	}
	report := s.count.report(int(round), s.meter.Total())
	report.Trip = s.codec.answered(time.Since(asked))
	return report, nil
}

// begin starts the final pass and stops the compression probes.
func (s *Sender) begin() {
	s.final = true
	s.codec.final.Store(true)
}

// Begin starts the next space of the final pass. Only an empty space needs it: the Map methods start their space
// themselves.
func (s *Sender) Begin(space Space) error {
	s.begin()
	return s.add(item{op: opSpace, space: space}, nil)
}

// Map declares that the space holds data at addr. Map each space once, in address order. flags are passed to the target
// unchanged. data holds at most MaxRun whole pages and is not retained.
func (s *Sender) Map(space Space, addr uint64, flags uint32, data []byte) error {
	s.begin()
	return s.pages(item{op: opMap, space: space, addr: addr, flags: flags}, data)
}

// MapHole declares that n pages at addr are unchanged since they were last offered.
func (s *Sender) MapHole(space Space, addr uint64, flags uint32, n uint64) error {
	s.begin()
	return s.holes(item{op: opHole, space: space, addr: addr, flags: flags}, n)
}

// MapAbsent declares n pages at addr whose content is not transferred. The target sees a hole.
func (s *Sender) MapAbsent(space Space, addr uint64, flags uint32, n uint64) error {
	s.begin()
	return s.holes(item{op: opAbsent, space: space, addr: addr, flags: flags}, n)
}

func (s *Sender) holes(i item, n uint64) error {
	if most := (1<<64 - 1 - i.addr) / PageSize; n > most {
		return errs.New(errs.Invalid, "%d pages at %#x of space %s overflow the address space: %w", n, i.addr, i.space, ErrMisuse)
	}
	for n > 0 {
		i.n = min(n, MaxRun)
		if err := s.add(i, nil); err != nil {
			return err
		}
		i.addr += i.n * PageSize
		n -= i.n
	}
	return nil
}

// Finish ends the stream and returns the root digest once the target has confirmed it. It always closes the stream.
func (s *Sender) Finish(ctx context.Context) (root [32]byte, err error) {
	defer s.Close()
	s.begin()
	line := s.line.Load()
	if err := s.add(item{op: opEnd}, nil); err != nil {
		return root, err
	}
	if err := s.flush(); err != nil {
		return root, err
	}
	s.ended = true
	if err := s.await(ctx, func(st state) bool { return st.staged }); err != nil {
		return root, err
	}
	if root = line.plan.root; s.out.targetState().root != root {
		return root, errs.New(errs.Failed, "finish the page stream: %w", ErrDigest)
	}
	return root, nil
}

// FinalReport returns the statistics of the final pass so far.
func (s *Sender) FinalReport() RoundReport { return s.count.report(int(s.rounds)+1, s.meter.Total()) }

// Progress returns the current statistics. It may be called from any goroutine at any time.
func (s *Sender) Progress() Progress {
	p := s.count.progress()
	p.WireBytes, p.Rate = s.meter.Total(), s.meter.Rate()
	p.Slots, p.Compression = uint64(s.granted), s.codec.now().codec().String()
	s.out.progress(&p)
	return p
}

// Close ends the stream in any state and frees everything except the statistics. It is idempotent.
func (s *Sender) Close() error {
	s.fail(ErrClosed)
	s.all.Wait()
	s.line.Store(nil)
	s.out.empty()
	return s.release()
}

// await waits until the target's state satisfies enough.
func (s *Sender) await(ctx context.Context, enough func(state) bool) error {
	err := s.out.await(ctx, s.ctx.Done(), enough)
	if err != nil && ctx.Err() == nil {
		return s.broken()
	}
	return err
}

// broken returns the error that ended the stream.
func (s *Sender) broken() error {
	err := context.Cause(s.ctx)
	if errors.Is(err, ErrClosed) {
		return errs.New(errs.Aborted, "page stream of %s: %w", s.config.Migration, err)
	}
	return err
}
