package record

import (
	"fmt"
	"strconv"

	"drover/internal/protocol"
)

// Format raises the record's format, which enables its features. The leader proposes it once every coordinator has
// reported that it reads the format. A coordinator that does not stops at this command.
type Format struct {
	To int `json:"to"`
}

func (Format) kind() Type        { return TypeFormat }
func (f Format) subject() string { return strconv.Itoa(f.To) }

func (f Format) apply(s *State, _ meta) error {
	switch {
	case f.To > protocol.Current:
		return fmt.Errorf("format %d: %w", f.To, ErrUnknownType)
	case f.To <= s.FormatNow():
		return conflict("the record has format %d already", s.FormatNow())
	}
	s.Format = f.To
	return nil
}

// FormatNow returns the record's format, 1 or later.
func (s *State) FormatNow() int { return max(s.Format, 1) }
