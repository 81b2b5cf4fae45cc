package transfer

import (
	"encoding/binary"
	"encoding/json"

	"drover/internal/errs"
)

const version = 5

// hello is the payload of HELLO.
type hello struct {
	Version   int    `json:"version"`
	Migration string `json:"migration"`
	Epoch     uint64 `json:"epoch"`
	Resume    bool   `json:"resume,omitempty"` // the connection joins an existing stream
	Lane      int    `json:"lane,omitempty"`   // the connection's index in the stream, from 0
	Key       []byte `json:"key"`              // the stream's digest key
	Features  uint8  `json:"features,omitempty"`
}

// stateSize is the length of STATE. One more byte follows if the eighth feature is set, which only a source that expects
// the byte asks for.
const stateSize = 8 + 4 + 4 + 1 + 32

// state is the payload of STATE.
type state struct {
	applied uint64 // number of the source's frames applied, excluding HELLO
	rounds  uint32 // number of completed rounds
	slots   uint32 // the sender may use slots 1 to this number
	staged  bool
	// features holds the bits of HELLO that the target supports. A source that requests none gets none.
	features uint8
	root     [32]byte // root digest; valid once staged is set
}

func (s state) encode() []byte {
	b := make([]byte, 0, stateSize)
	b = binary.LittleEndian.AppendUint64(b, s.applied)
	b = binary.LittleEndian.AppendUint32(b, s.rounds)
	b = binary.LittleEndian.AppendUint32(b, s.slots)
	said := s.features << 1
	if s.staged {
		said |= 1
	}
	b = append(b, said)
	if b = append(b, s.root[:]...); s.features>>7 != 0 {
		b = append(b, 1)
	}
	return b
}

func decodeState(b []byte) (s state, err error) {
	if len(b) != stateSize && len(b) != stateSize+1 {
		return s, protocol("STATE has an invalid length of %d bytes", len(b))
	}
	s.applied = binary.LittleEndian.Uint64(b)
	s.rounds = binary.LittleEndian.Uint32(b[8:])
	s.slots = binary.LittleEndian.Uint32(b[12:])
	s.staged, s.features = b[16]&1 == 1, b[16]>>1
	if copy(s.root[:], b[17:]); len(b) > stateSize {
		s.features |= b[stateSize] << 7
	}
	return s, nil
}

// failure is the payload of FAIL.
type failure struct {
	Kind  string `json:"kind"`
	Error string `json:"error"`
	Next  string `json:"next,omitempty"`
}

func encodeFailure(err error) []byte {
	f := failure{errs.KindOf(err).String(), clip(err.Error()), clip(errs.NextOf(err))}
	b, _ := json.Marshal(f)
	return b
}

func clip(s string) string { return s[:min(len(s), 500)] }

func decodeFailure(b []byte) error {
	var f failure
	if json.Unmarshal(b, &f) != nil || f.Error == "" {
		return protocol("FAIL without an error message")
	}
	return &errs.Error{Kind: errs.KindNamed(f.Kind), Msg: "target: " + clip(f.Error), Next: clip(f.Next), Err: silentPeer{}}
}

// silentPeer lets errors.Is find ErrPeer without printing it.
type silentPeer struct{}

func (silentPeer) Error() string { return "" }
func (silentPeer) Unwrap() error { return ErrPeer }
