package move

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

	"drover/engine/criu"
	"drover/engine/image"
	"drover/engine/track"
	"drover/internal/errs"
	"drover/transfer"
	"drover/transfer/link"
	"drover/worker/host/pace"
	"drover/worker/network/queue"
)

// Kinds of files in a page stream.
const (
	kindImage   = "image"   // one of CRIU's images; the metadata is its name
	kindChanges = "changes" // what has changed in the tree's files, as package capture writes it
	kindShared  = "shared"  // the pieces of shared memory; the metadata is a []SharedPiece
	kindRest    = "rest"    // a status message; the metadata is a sourceStatus

	kindConnections = "connections" // a forecast: an image.Carried of the running tree
	kindRings       = "rings"       // a forecast: the running tree's []iouring.Ring
)

// Feature bits that depend on the move. The others are commonFeatures.
const (
	wantsFiles       = 32  // the target lacks programs or the root, and reports which (link.ChannelFiles)
	takesConnections = 128 // it accepts kindConnections, and restores image.CarriedImage
)

// sourceStatus is sent whenever the source changes its priority, and at the end of the stream.
type sourceStatus struct {
	FrozenFor time.Duration  `json:"frozen_for_ns"`        // time since the freeze
	RanFor    time.Duration  `json:"ran_for_ns,omitempty"` // from the last priority message to the freeze
	Priority  *pace.Priority `json:"stance,omitempty"`
	// Datagrams is set in the final status if some wait on the source.
	Datagrams *queue.Datagrams `json:"datagrams,omitempty"`
}

// outgoing turns the output of the engine and the tracker into a page stream.
type outgoing struct {
	*transfer.Sender
	limiter *rate.Limiter
	cut     context.CancelFunc // ends the stream at once, from any goroutine
	whole   bool               // all memory must go into the target's images (engine.Options.ShadowStack)
}

// newOutgoing opens the stream to the target. ctx bounds the opening, and lifetime the stream itself.
func (s *source) newOutgoing(ctx, lifetime context.Context) (*outgoing, error) {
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
	o := &outgoing{limiter: transfer.NewLimiter(s.req.Options.Bandwidth), whole: s.tree.Options().ShadowStack}
	lifetime, o.cut = context.WithCancel(lifetime)
	defer context.AfterFunc(ctx, o.cut)()
	o.Sender, err = transfer.NewSender(lifetime, conn, transfer.SenderConfig{
		Migration: s.req.Migration, Epoch: s.req.Epoch, Compression: s.req.Options.Compression, Limiter: o.limiter, Redial: dial,
		Features: commonFeatures | wantsFiles | s.host.cfg.connectionFeatures(),
	})
	if err != nil {
		o.cut()
		return nil, errs.New(errs.KindOf(err), "open the page stream to %s: %w", s.req.Target.Host, err)
	}
	if err := checkTarget(s.req.Target.Host, o.Features()); err != nil {
		o.cut()
		o.Close()
		return nil, err
	}
	return o, nil
}

// Map calls transfer.Sender.Map with adjusted flags.
func (o *outgoing) Map(s transfer.Space, addr uint64, flags uint32, data []byte) error {
	return o.Sender.Map(s, addr, o.flags(flags), data)
}

// MapHole calls transfer.Sender.MapHole with adjusted flags.
func (o *outgoing) MapHole(s transfer.Space, addr uint64, flags uint32, n uint64) error {
	return o.Sender.MapHole(s, addr, o.flags(flags), n)
}

// flags clears PELazy if all pages must be in the images.
func (o *outgoing) flags(flags uint32) uint32 {
	if o.whole {
		return flags &^ image.PELazy
	}
	return flags
}

// announceShared sends the list of shared memory pieces.
func (o *outgoing) announceShared(shared []track.Piece) error {
	pieces := []SharedPiece{}
	for _, p := range shared[:min(len(shared), MaxSharedPieces)] {
		pieces = append(pieces, SharedPiece{ID: p.ID, Name: p.Name, Size: p.Size})
	}
	meta, err := json.Marshal(pieces)
	if err != nil {
		return err
	}
	return o.File(kindShared, meta, 0, strings.NewReader(""))
}

// changes sends the file changes that f writes.
func (o *outgoing) changes(f func(io.Writer) error) error {
	r, w := io.Pipe()
	written := make(chan error, 1)
	go func() {
		err := f(w)
		w.CloseWithError(err)
		written <- err
	}()
	err := o.File(kindChanges, nil, -1, r)
	r.CloseWithError(err) // unblocks f with the reason
	if failed := <-written; err == nil {
		err = failed
	}
	return err
}

func (o *outgoing) imageFile(f *os.File) error {
	name := filepath.Base(f.Name())
	if criu.IsLostOnPrevious(name) {
		if err := o.announceNewState(); err != nil {
			return err
		}
	}
	return o.QueueFile(kindImage, []byte(name), -1, f)
}

// tell sends a status message.
func (o *outgoing) tell(r sourceStatus) error {
	meta, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return o.File(kindRest, meta, 0, eof{})
}

// finish sends the final status and returns the stream's digest once the target has confirmed it.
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

func spaceOf(s image.Space) transfer.Space { return transfer.Space{Kind: uint8(s.Kind), ID: s.ID} }
