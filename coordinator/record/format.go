package record

import (
	"fmt"
	"strconv"

	"drover/internal/protocol"
)

// Format raises the cluster's level, which is also the format of the record. The leader proposes it once all members
// speak that protocol. A coordinator that does not stops at this command.
type Format struct {
	To int `json:"to"`
}

func (Format) kind() Type        { return TypeFormat }
func (f Format) subject() string { return strconv.Itoa(f.To) }

func (f Format) apply(s *State, _ meta) error {
	switch {
	case f.To > protocol.Current:
		return fmt.Errorf("format %d: %w", f.To, ErrUnknownType)
	case f.To <= s.Level():
		return conflict("the record has format %d already", s.Level())
	}
	s.Format = f.To
	return nil
}

// Level returns the cluster's level; see package protocol. The first release has stored none.
func (s *State) Level() int { return max(s.Format, 1) }
