package session

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/time/rate"

	"drover/engine/image"
	"drover/engine/track"
	"drover/internal/errs"
	"drover/transfer"
	"drover/transfer/link"
	"drover/worker/pace"
	"drover/worker/session/sharedmem"
	"drover/worker/tree"
)

// Kinds of files in a page stream.
const (
	kindImage   = "image"   // one of CRIU's images; the metadata is its name
	kindCarried = "carried" // a file of the tree; the metadata is a tree.CarriedFile
	kindChanges = "changes" // what has changed in the tree's files: tree.Mirrored
	kindShared  = "shared"  // what memory the tree's processes share; the metadata is a []sharedmem.Piece
	kindRest    = "rest"    // how the source stands, and its last word; the metadata is a rest
)

// Features by which source and target know what both can do. The last bit, 64, is transfer.InPlace.
const (
	takesChanges = 1  // the target takes kindChanges
	takesShared  = 2  // it prepares memory that processes share while the tree runs (transfer.Placer)
	namesShared  = 4  // the source begins with kindShared if the target has this as well
	takesTmpfs   = 8  // the target takes files in the tree's own file systems in memory as kindChanges; others get them in CRIU's images
	tellsFiles   = 16 // it says which files it has from before (link.ChannelFiles)
	wantsFiles   = 32 // programs or the root must come along to it, and it says which (link.ChannelFiles)
)

// rest is what a source says when it changes its stance, and last. A target of an earlier
// release heeds only the last.
type sourceStatus struct {
	FrozenFor time.Duration `json:"frozen_for_ns"`        // how long the tree had not run when it said so
	RanFor    time.Duration `json:"ran_for_ns,omitempty"` // from the last word about the stance to the freeze
	Stance    *pace.Stance  `json:"stance,omitempty"`
}

// outgoing turns what an engine and a tracker give into a page stream.
type outgoing struct {
	*transfer.Sender
	limiter *rate.Limiter
	cut     context.CancelFunc // ends the stream at once, from any goroutine
	whole   bool               // the target is to have all memory in its images (engine.Options.ShadowStack)
}

// newOutgoing opens the stream to the target. Until it is up it ends with ctx, then with life.
func (s *source) newOutgoing(ctx, life context.Context) (*outgoing, error) {
	dial := func(ctx context.Context) (io.ReadWriteCloser, error) {
		conn, err := s.host.cfg.Dial(ctx, link.ChannelPages, s.req.Target, transferOf(s.req), s.req.Permit)
		if err != nil {
			return nil, errs.New(errs.KindOf(err), "reach %s at %s: %w", s.req.Target.Host, s.req.Target.Address, err).
				WithNext("see that the worker on %s runs and that this host can reach it", s.req.Target.Host)
		}
		return conn, nil
	}
	conn, err := dial(ctx)
	if err != nil {
		return nil, err
	}
	o := &outgoing{limiter: transfer.NewLimiter(s.req.Options.Bandwidth), whole: s.lent.Options().ShadowStack}
	life, o.cut = context.WithCancel(life)
	defer context.AfterFunc(ctx, o.cut)()
	o.Sender, err = transfer.NewSender(life, conn, transfer.SenderConfig{
		Migration: s.req.Migration, Epoch: s.req.Epoch, Compression: s.req.Options.Compression, Limiter: o.limiter, Redial: dial,
		Features: takesChanges | takesShared | namesShared | takesTmpfs | tellsFiles | wantsFiles | transfer.InPlace,
	})
	if err != nil {
		o.cut()
		return nil, errs.New(errs.KindOf(err), "open the page stream to %s: %w", s.req.Target.Host, err)
	}
	return o, nil
}

// Map is transfer.Sender's.
func (o *outgoing) Map(s transfer.Space, addr uint64, flags uint32, data []byte) error {
	return o.Sender.Map(s, addr, o.flags(flags), data)
}

// MapHole is transfer.Sender's.
func (o *outgoing) MapHole(s transfer.Space, addr uint64, flags uint32, n uint64) error {
	return o.Sender.MapHole(s, addr, o.flags(flags), n)
}

// flags are those by which a target of any release knows whether pages must be in the images.
func (o *outgoing) flags(flags uint32) uint32 {
	if o.whole {
		return flags &^ image.PELazy
	}
	return flags
}

func (o *outgoing) offer(s image.Space, addr uint64, data []byte) error {
	if s.Kind == image.Shmem && o.Features()&takesShared != 0 {
		return o.Place(spaceOf(s), addr, data)
	}
	return o.Offer(spaceOf(s), addr, data)
}

// drop gives the target's room for spaces that are no more to others: a tree that forks all the time would fill it up.
func (o *outgoing) drop(gone []image.Space) error {
	for _, s := range gone {
		if err := o.Drop(spaceOf(s)); err != nil {
			return err
		}
	}
	return nil
}

// name says what memory the tree's processes share.
func (o *outgoing) announceShared(shared []track.Piece) error {
	if o.Features()&namesShared == 0 {
		return nil
	}
	pieces := []sharedmem.Piece{}
	for _, p := range shared[:min(len(shared), sharedmem.MaxPieces)] {
		pieces = append(pieces, sharedmem.Piece{ID: p.ID, Name: p.Name})
	}
	meta, err := json.Marshal(pieces)
	if err != nil {
		return err
	}
	return o.File(kindShared, meta, 0, strings.NewReader(""))
}

// carry sends a file of the tree. It may be written meanwhile, so its size is what is read now; the final pass sends it again
// if it has changed.
func (o *outgoing) carry(f tree.CarriedFile, data io.Reader) error {
	meta, err := json.Marshal(f)
	if err != nil {
		return err
	}
	return o.File(kindCarried, meta, -1, data)
}

// changes sends what f writes of the tree's files.
func (o *outgoing) changes(f func(io.Writer) error) error {
	r, w := io.Pipe()
	written := make(chan error, 1)
	go func() {
		err := f(w)
		w.CloseWithError(err)
		written <- err
	}()
	err := o.File(kindChanges, nil, -1, r)
	r.CloseWithError(err) // whoever still writes hears why nobody reads
	if failed := <-written; err == nil {
		err = failed
	}
	return err
}

func (o *outgoing) imageFile(f *os.File) error {
	return o.File(kindImage, []byte(filepath.Base(f.Name())), -1, f)
}

// tell says how the source stands.
func (o *outgoing) tell(r sourceStatus) error {
	meta, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return o.File(kindRest, meta, 0, eof{})
}

// finish returns the digest when the target has all and has said that its own is equal.
func (o *outgoing) finish(ctx context.Context, r sourceStatus) (string, error) {
	if err := o.tell(r); err != nil {
		return "", err
	}
	root, err := o.Finish(ctx)
	if err != nil {
		return "", err
	}
	return hex.EncodeToString(root[:]), nil
}

type eof struct{}

func (eof) Read([]byte) (int, error) { return 0, io.EOF }

// takeImage serves CRIU's page-server protocol on conn: every page goes on into the stream as it comes.
func (o *outgoing) takeImage(conn io.ReadWriter, hasParent bool) error {
	return image.ServePages(conn, &imageSink{out: o}, func(image.Space) bool { return hasParent })
}

// imageSink is a dump's pages on their way into the stream.
type imageSink struct {
	out   *outgoing
	space transfer.Space
}

func (k *imageSink) Open(s image.Space) error {
	k.space = spaceOf(s)
	return k.out.Begin(k.space)
}

func (k *imageSink) Run(addr uint64, flags uint32, data []byte) error {
	return k.out.Map(k.space, addr, flags, data)
}

// Hole maps what the parent image has to what its round has offered: the target's image has no parent.
func (k *imageSink) Hole(addr uint64, flags uint32, n uint64) error {
	if flags&image.PEParent != 0 {
		return k.out.MapHole(k.space, addr, flags&^image.PEParent|image.PEPresent, n)
	}
	return k.out.MapAbsent(k.space, addr, flags, n)
}

func (k *imageSink) Close() error { return nil }

func spaceOf(s image.Space) transfer.Space { return transfer.Space{Kind: uint8(s.Kind), ID: s.ID} }
