package snapshot

import (
	"time"

	"drover/engine/image"
	"drover/engine/track"
	"drover/worker/capture"
)

// The rounds of a checkpoint or restore point continue while they help. There are usually two or more, because the last one's
// pages are read again in the freeze.
const (
	minRounds  = 2
	maxRounds  = 5
	shortRound = 100 * time.Millisecond
	fewPages   = 512
	// longRound is the round duration above which files without change events are scanned again. Each scan reads every
	// changed file in full, and the freeze does that anyway.
	longRound = time.Second
)

// rounds is the history of one series of rounds.
type rounds struct {
	least int // how many there are, unless one mostlyHashes
	made  int
	last  time.Duration // how long the latest took
}

// add notes a round, and reports whether another would help. spilled says that it has had to wait for the link.
func (s *rounds) add(r capture.Round, spilled bool) (again bool) {
	isFirst := s.made == 0
	before := s.last
	s.made++
	s.last = r.Took
	// A round that has mostly read the pages of the one before is followed by a much shorter one.
	shrinks := r.Memory.Again > max(fewPages, 2*r.Memory.Emitted)
	switch {
	case s.made == maxRounds, !spilled && mostlyHashes(r.Memory):
		return false
	case s.made < s.least, shrinks:
		return true
	case r.Took < shortRound:
		return false
	}
	return isFirst || spilled || r.Took <= before/2
}

// files says whether the next round copies files. noEvents says that large ones are read whole when they change.
func (s *rounds) files(noEvents bool) capture.FileScope {
	if noEvents && s.made > 0 && s.last <= longRound {
		return capture.FilesIfMounted
	}
	return capture.AllFiles
}

// mostlyHashes reports whether a round has mostly hashed unchanged shared memory, such as a database's buffers. Another
// round would do that again, and so would the freeze, which therefore gains little from it.
func mostlyHashes(found track.RoundStats) bool {
	const large = 64 << 20 / image.PageSize
	private := found.Scanned - found.Shared
	return found.Shared >= large && found.Shared > 4*private && found.Shared > 2*found.Emitted
}
