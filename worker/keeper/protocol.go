package keeper

import (
	"encoding/json"
	"errors"
	"net"
	"os"
	"sync"
	"time"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/model/migration"
)

// The worker opens one connection per call to the keeper's SOCK_SEQPACKET socket. Each message is one packet of JSON,
// with descriptors attached. The keeper sends a greeting, the worker a request, and the keeper an answer. During a dump
// or restore the keeper may call back, and the worker sends "reply". "cancel" cancels the call.
//
// A disconnect is not a request: running work continues, and a hold that the worker knows of is kept. But a call with
// an unanswered callback fails, and a hold that the worker never learned of is aborted. The hold of a dump whose final
// state is running ends when the worker's process exits.

// version is the protocol's version. It must not change: a worker talks only to keepers of the same version.
const version = 3

const (
	maxPacket = 160 << 10 // below the kernel's default socket buffer of 208 KiB; a list of 4,096 pids fits
	maxFiles  = 24
	greetTime = 5 * time.Second
)

// The operations.
const (
	opState     = "state"
	opWait      = "wait" // answers once the tree has ended
	opStart     = "start"
	opWatch     = "watch"
	opProbe     = "probe"
	opDump      = "dump"
	opFreeze    = "freeze" // holds the tree like a dump, without CRIU
	opRestore   = "restore"
	opContinue  = "continue"
	opHold      = "hold"
	opCommit    = "commit"
	opAbort     = "abort"
	opAwaitLost = "await-lost" // answers once the hold is lost or ended
	opForget    = "forget"     // discards an ended hold
	opQuit      = "quit"
	opCancel    = "cancel"
	opReply     = "reply" // answers the keeper's callback
)

type greeting struct {
	Version  int    `json:"version"`
	Workload string `json:"workload"`
	Pid      int    `json:"pid"`              // the keeper's own
	Format   int    `json:"format,omitempty"` // its protocol.Current; 0 in release 0.1.0
}

// request is one call. The type of Body depends on Op.
type request struct {
	Op   string          `json:"op"`
	Body json.RawMessage `json:"body,omitempty"`
	Move migration.ID    `json:"move,omitempty"` // Client.Move
}

// answer ends a call or, with Asks, calls back: before or at a dump's freeze, or when a restore is ready.
type answer struct {
	Asks  bool            `json:"asks,omitempty"`
	Early bool            `json:"early,omitempty"` // the callback is the one before the freeze
	Error *wireError      `json:"error,omitempty"`
	Body  json.RawMessage `json:"body,omitempty"`
}

// The bodies of requests and answers.
type (
	watchBody struct {
		Pid   int    `json:"pid"`
		Birth uint64 `json:"birth"` // field 22 of /proc/PID/stat; detects pid reuse
	}
	startBody struct {
		Launch Launch `json:"launch"`
		NetNS  bool   `json:"net_ns"` // the first descriptor is the tree's network namespace
	}
	dumpBody struct {
		Request dumpRequest `json:"request"`
		Pages   bool        `json:"pages"`
		Ask     bool        `json:"ask"`             // call back at the freeze
		Early   bool        `json:"early,omitempty"` // call back before the freeze
	}
	restoreBody struct {
		Request engine.RestoreRequest `json:"request"`
		Inherit []string              `json:"inherit,omitempty"` // keys of the descriptors that follow the image directory
		Ask     bool                  `json:"ask,omitempty"`     // call back when it is ready
	}
	treeBody struct {
		Tree        engine.Tree `json:"tree"`
		KeepStopped []int       `json:"keep_stopped,omitempty"`
	}
	holdBody struct {
		ID uint64 `json:"id"`
	}
	holdAnswer struct {
		ID    uint64       `json:"id"` // 0: there is no hold
		Kind  string       `json:"kind,omitempty"`
		Pid   int          `json:"pid,omitempty"`
		Stats engine.Stats `json:"stats"`
	}
)

// wireError serialises an error, preserving its errs fields and its sentinel.
type wireError struct {
	Kind     string `json:"kind"`
	Msg      string `json:"msg"`
	Next     string `json:"next,omitempty"`
	Sentinel string `json:"sentinel,omitempty"`
}

var sentinels = map[string]error{
	"gone": engine.ErrGone, "busy": engine.ErrBusy, "decided": engine.ErrDecided, "lost": engine.ErrLost,
	"bad-image": engine.ErrBadImage, "unsupported": engine.ErrUnsupported, "conflict": engine.ErrConflict, "moment": engine.ErrMoment,
	"not-lazy": engine.ErrNotLazy,
}

func toWire(err error) *wireError {
	if err == nil {
		return nil
	}
	w := &wireError{Kind: errs.KindOf(err).String(), Msg: err.Error(), Next: errs.NextOf(err)}
	for name, s := range sentinels {
		if errors.Is(err, s) {
			w.Sentinel = name
		}
	}
	return w
}

// quiet wraps a sentinel for errors.Is without repeating its text.
type quiet struct{ error }

func (quiet) Error() string   { return "" }
func (q quiet) Unwrap() error { return q.error }

func (w *wireError) err() error {
	if w == nil {
		return nil
	}
	e := &errs.Error{Kind: errs.KindNamed(w.Kind), Msg: w.Msg, Next: w.Next}
	if s := sentinels[w.Sentinel]; s != nil {
		e.Err = quiet{s}
	}
	return e
}

// send writes one message with descriptors beside it.
func send(c *net.UnixConn, v any, files ...*os.File) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	if len(b) > maxPacket {
		return errs.New(errs.Invalid, "a message of %d bytes exceeds the keeper's limit (%d)", len(b), maxPacket)
	}
	return osfile.SendFiles(c, b, files...)
}

// packets pools receive buffers, so that allocations do not trigger garbage collection during a freeze.
var packets = sync.Pool{New: func() any { return new([maxPacket]byte) }}

// receive reads one message. The caller closes the descriptors, even after an error.
func receive(c *net.UnixConn, v any) ([]*os.File, error) {
	room := packets.Get().(*[maxPacket]byte)
	defer packets.Put(room)
	p, err := osfile.ReceiveFDs(c, room[:], maxFiles)
	if err != nil {
		return nil, err
	}
	files := p.Files()
	switch {
	case len(p.Data) == 0:
		return files, net.ErrClosed // the other end is gone
	case p.Truncated:
		return files, errs.New(errs.Invalid, "a message is too long")
	}
	if err := json.Unmarshal(p.Data, v); err != nil {
		return files, errs.New(errs.Invalid, "a message cannot be read: %w", err)
	}
	return files, nil
}

// dumpRequest is the serialisable part of engine.DumpRequest.
type dumpRequest struct {
	Tree       engine.Tree          `json:"tree"`
	Options    engine.Options       `json:"options"`
	FinalState migration.FinalState `json:"final_state"`
	Lazy       bool                 `json:"lazy,omitempty"`
	LazyShared bool                 `json:"lazy_shared,omitempty"`
	Timeout    time.Duration        `json:"timeout"`
}

func wireDump(r engine.DumpRequest) dumpRequest {
	return dumpRequest{Tree: r.Tree, Options: r.Options, FinalState: r.FinalState, Lazy: r.Lazy, LazyShared: r.LazyShared, Timeout: r.Timeout}
}

func (r dumpRequest) request(images, pages *os.File) engine.DumpRequest {
	return engine.DumpRequest{Tree: r.Tree, Options: r.Options, FinalState: r.FinalState, Lazy: r.Lazy, LazyShared: r.LazyShared, Timeout: r.Timeout, Images: images, Pages: pages}
}
