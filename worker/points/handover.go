package points

import "time"

// handOverWithin is how long an unpacked point waits for its next user.
const handOverWithin = 30 * time.Second

// handedOver is an unpacked point between two users.
type handedOver struct {
	dir, at string
	release func()
	expires *time.Timer // calls release
}

// HandOver takes the place of a call of release, if the point that Use has opened is about to be used again. A packed one is
// then not unpacked twice.
func (s *Store) HandOver(dir, at string, release func()) {
	k := s.keeperOf(dir)
	if _, packed := packedIn(dir); k == nil || !packed {
		release()
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	k.history.handedOver = handedOver{dir, at, release, time.AfterFunc(handOverWithin, release)}
}

// takeOver returns the point of dir if it still waits after HandOver.
func (h *history) takeOver(dir string) (_ handedOver, waits bool) {
	h.s.mu.Lock()
	defer h.s.mu.Unlock()
	return h.handedOver, h.handedOver.dir == dir && h.handedOver.expires.Stop()
}
