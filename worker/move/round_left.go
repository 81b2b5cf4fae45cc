package move

import (
	"time"

	"drover/engine/image"
	"drover/transfer"
)

// roundStage says how far a round is.
type roundStage int32

const (
	readingMemory roundStage = iota
	readingFiles
	draining // everything is read, and waits for the link
)

// roundSoFar is a round under way. Reading runs ahead of the link by up to transfer.Window, so read bytes may be unsent.
type roundSoFar struct {
	stage       roundStage
	before, now transfer.Progress // of the stream, at the round's start and now
	elapsed     time.Duration
	pages       uint64        // of the tree; a later round skips the unchanged ones
	files       int64         // bytes that the round is expected to read
	previous    time.Duration // how long the round before took; 0 in the first
	limit       int64         // bytes a second; 0 is none
}

// left estimates the pages that the round has yet to send, and the time until it ends. That is 0 if it is not known.
func (r roundSoFar) left() (pages uint64, took time.Duration) {
	packed := r.now.AckedBytes + r.now.WaitingBytes - r.before.AckedBytes - r.before.WaitingBytes
	unsent := min(r.now.WaitingBytes, packed-min(packed, r.now.WireBytes-r.before.WireBytes))
	sent := 1 - float64(unsent)/float64(max(packed, 1)) // the share of what was read

	read := r.now.PagesOffered - r.before.PagesOffered
	unread := uint64(0)
	if r.stage == readingMemory {
		unread = r.pages - min(r.pages, read)
	}
	pages = min(r.pages, unread+read-uint64(float64(read)*sent))

	rate := r.now.Rate
	if r.limit > 0 {
		rate = min(rate, float64(r.limit))
	}
	if rate > 0 {
		took = time.Duration(float64(unsent) / rate * float64(time.Second))
	}
	if r.stage == draining {
		return pages, took
	}

	// The rest goes at the pace so far. The rate on the wire would mislead: cached and compressed pages hardly use it.
	files := float64(r.now.FileBytes - r.before.FileBytes)
	bytesRead := float64(read*image.PageSize) + files
	bytesUnread := float64(unread*image.PageSize) + max(0, float64(r.files)-files)
	done := bytesRead * sent
	if done == 0 || bytesUnread == 0 { // nothing shows the pace, or there is more than was expected
		return pages, 0
	}
	paced := time.Duration(float64(r.elapsed) * (bytesUnread + bytesRead - done) / done)
	if r.previous > 0 {
		paced = min(paced, r.previous-r.elapsed)
		if paced <= 0 {
			return pages, 0
		}
	}
	return pages, max(paced, took)
}
