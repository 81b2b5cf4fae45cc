package points

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"hash"
	"io"
	"net"
	"time"

	"drover/internal/crypto/blocksum"
	"drover/internal/crypto/keyring"
	"drover/internal/crypto/recoverykey"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/retention"
	workerapi "drover/worker/api"
)

// Each point uses its own connection: offer, answer, changes, trailer (type last), answer. A point that shares its
// instant with others ends with a verdict. Messages are length-prefixed JSON. The changes are compressed passes of
// worker/files/mirror (codec.go) in length-prefixed frames, ended by an empty frame.

// offer announces a point.
type offer struct {
	Workload string          `json:"workload"`
	Epoch    migration.Epoch `json:"epoch"`
	Source   string          `json:"source"`
	// Base is the instant of the point that the changes apply to. The zero time means a full point.
	Base time.Time      `json:"base,omitzero"`
	Keep retention.Rule `json:"keep,omitempty"`
	// Moved is a point that the source has kept until now, and whose directory comes as it is; nil for a new one.
	Moved *state `json:"moved,omitempty"`
	// With are the workloads that are to have a point of the same instant. The one before stays until a verdict says
	// that they have.
	With []string `json:"with,omitempty"`
	// Key encrypts the point where it is kept.
	Key keyring.Secret `json:"key,omitempty"`
	// Wrapped is stored with the point.
	Wrapped recoverykey.Wrapped `json:"wrapped,omitempty"`
	// Packed offers, with Moved, the source's repository instead of that one point.
	Packed bool `json:"packed,omitempty"`
	// Offsite is where the host is to copy points.
	Offsite *workerapi.Offsite `json:"offsite,omitempty"`
	// Order, Line and Branch are as in workerapi.Protection.
	Order  uint64          `json:"order,omitempty"`
	Line   migration.Epoch `json:"line,omitempty"`
	Branch time.Time       `json:"branch,omitzero"`
	// SumKey is the key of the changes' digest: see frames.keyed. A moved point has none.
	SumKey []byte `json:"sum_key,omitempty"`
}

// last ends a point.
type last struct {
	Time   time.Time `json:"time"`             // its instant
	SHA256 string    `json:"sha256"`           // of the frames' content, or of their keyed sums
	Hold   uint64    `json:"hold,omitempty"`   // workerapi.Point.Hold
	Number uint64    `json:"number,omitempty"` // workerapi.Point.Number

	Contents workerapi.Contents `json:"contents,omitzero"`
	Started  time.Time          `json:"started,omitzero"` // workerapi.Point.Started
}

// verdict reports whether all workloads of an offer have a point of its instant.
type verdict struct {
	Shared bool `json:"shared"`
}

// answer is what the host that keeps points says of an offer and of a whole point.
type answer struct {
	Error string `json:"error,omitempty"`
	Next  string `json:"next,omitempty"`
	Kind  string `json:"kind,omitempty"`
	// All asks for a full point, because the base is missing.
	All bool `json:"all,omitempty"`
	// Have says that the point that was to be moved is there already.
	Have bool `json:"have,omitempty"`
	// Number is that of the host's newest point, which the next one must exceed.
	Number uint64 `json:"number,omitempty"`

	abilities
}

func (a answer) err() error {
	if a.Error == "" {
		return nil
	}
	return errs.New(errs.KindNamed(a.Kind), "%s", a.Error).WithNext("%s", a.Next)
}

const (
	maxWord  = 64 << 10 // bytes of an offer, a last word or an answer
	maxFrame = 1 << 20
)

func say(w io.Writer, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	_, err = w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...))
	return err
}

func hear(r io.Reader, v any) error {
	b, err := frame(r, maxWord, nil)
	if err != nil {
		return err
	}
	err = json.Unmarshal(b, v)
	return errs.WrapAs(errs.Invalid, err, "cannot parse the message")
}

// frame reads what comes after its length, into buf if that is large enough.
func frame(r io.Reader, most uint32, buf []byte) ([]byte, error) {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, err
	}
	n := binary.BigEndian.Uint32(head[:])
	if n > most {
		return nil, errs.New(errs.Invalid, "a data record of %d bytes is too large", n)
	}
	if uint32(cap(buf)) < n {
		buf = make([]byte, n)
	}
	_, err := io.ReadFull(r, buf[:n])
	return buf[:n], err
}

// frames writes and reads the changes' frames, and adds up their digest.
type frames struct {
	rw   io.ReadWriter
	sum  hash.Hash
	n    int64
	buf  []byte
	rest []byte // of the frame that is being read
	over bool
	// keyed, if not nil, reduces each frame to its GMAC before it enters sum, as the page stream does with pages. Without
	// instructions for it, SHA-256 of all content costs about as much as compressing it.
	keyed *blocksum.Summer
}

// summer returns what computes keyed sums of the offer's frames, or nil if it has no key.
func (o offer) summer() *blocksum.Summer {
	if len(o.SumKey) != blocksum.KeySize {
		return nil
	}
	return blocksum.New(blocksum.GMAC, [blocksum.KeySize]byte(o.SumKey))
}

// count adds a frame's content to the digest and the size.
func (f *frames) count(content []byte) {
	f.n += int64(len(content))
	if f.keyed != nil && len(content) > 0 {
		sum := f.keyed.Sum(content)
		content = sum[:]
	}
	f.sum.Write(content)
}

func (f *frames) Write(b []byte) (int, error) {
	for all := b; len(all) > 0; {
		n := min(len(all), maxFrame)
		f.buf = append(binary.BigEndian.AppendUint32(f.buf[:0], uint32(n)), all[:n]...)
		if _, err := f.rw.Write(f.buf); err != nil {
			return 0, err
		}
		f.count(all[:n])
		all = all[n:]
	}
	return len(b), nil
}

func (f *frames) Read(b []byte) (int, error) {
	if err := f.await(); err != nil {
		return 0, err
	}
	n := copy(b, f.rest)
	f.rest = f.rest[n:]
	return n, nil
}

// await returns when there is something to read; io.EOF if nothing more comes.
func (f *frames) await() (err error) {
	for len(f.rest) == 0 {
		if f.over {
			return io.EOF
		}
		if f.rest, err = frame(f.rw, maxFrame, f.buf); err != nil {
			if errors.Is(err, io.EOF) {
				err = io.ErrUnexpectedEOF
			}
			return err
		}
		f.buf, f.over = f.rest, len(f.rest) == 0
		f.count(f.rest)
	}
	return nil
}

func (f *frames) digest() string { return hex.EncodeToString(f.sum.Sum(nil)) }

// end reads the trailer and verifies the digest of the changes.
func (f *frames) end() (end last, err error) {
	if err := hear(f.rw, &end); err != nil {
		return end, err
	}
	if end.SHA256 != f.digest() {
		return end, errs.New(errs.Failed, "what has come is not what was sent")
	}
	return end, nil
}

// sending is a point on its way to one host.
type sending struct {
	host   string
	conn   net.Conn
	frames *frames
	err    error         // why it gets no more
	waited time.Duration // for the link
	hold   uint64        // for last
	number uint64        // likewise; until then, the one that the host has answered

	contents workerapi.Contents // for last
	started  time.Time          // for last
}

// errHave says that a host has a point already that was to be moved there.
var errHave = errors.New("the point is there already")

// offerTo begins a point. The connection ends with ctx.
func offerTo(ctx context.Context, host string, conn net.Conn, o offer) (*sending, error) {
	context.AfterFunc(ctx, func() { conn.Close() })
	s := &sending{host: host, conn: conn, frames: &frames{rw: conn, sum: sha256.New(), keyed: o.summer()}}
	if err := say(conn, o); err != nil {
		return nil, s.failed(err)
	}
	if err := s.heard(); err != nil {
		return nil, err
	}
	return s, nil
}

// heard waits for an answer.
func (s *sending) heard() error {
	var a answer
	if err := hear(s.conn, &a); err != nil {
		return s.failed(err)
	}
	s.number = a.Number
	if a.All {
		return ErrNeedsAll
	}
	if a.Have {
		return errHave
	}
	if err := a.err(); err != nil {
		return s.failed(err)
	}
	return nil
}

func (s *sending) failed(err error) error {
	return errs.New(errs.KindOf(err), "send a restore point to %s: %w", s.host, err).WithNext("%s", errs.NextOf(err))
}

// broken returns why a host stopped receiving, preferring its own error message.
func (s *sending) broken(err error) error {
	defer time.AfterFunc(time.Second, func() { s.conn.Close() }).Stop()
	var a answer
	if hear(s.conn, &a) == nil && a.err() != nil {
		err = a.err()
	}
	return s.failed(err)
}

// finish ends the changes, and returns once the host has the point whole.
func (s *sending) finish(at time.Time) error {
	if _, err := s.conn.Write(make([]byte, 4)); err != nil { // a frame of length 0
		return s.broken(err)
	}
	if err := say(s.conn, last{Time: at, SHA256: s.frames.digest(), Hold: s.hold, Number: s.number, Contents: s.contents, Started: s.started}); err != nil {
		return s.broken(err)
	}
	return s.heard()
}

// everybody writes to every host that has not failed. It fails once all have.
type everybody []*sending

func (all everybody) Write(b []byte) (int, error) {
	takes, failed := false, error(nil)
	for _, s := range all {
		if s.err == nil {
			begun := time.Now()
			if _, err := s.frames.Write(b); err != nil {
				s.err = s.broken(err)
			}
			if s.linkIsBehind() {
				s.waited += time.Since(begun)
			}
		}
		takes, failed = takes || s.err == nil, errors.Join(failed, s.err)
	}
	if !takes {
		return 0, failed
	}
	return len(b), nil
}
