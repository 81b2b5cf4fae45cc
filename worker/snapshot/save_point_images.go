package snapshot

import (
	"drover/engine/image"
	"drover/internal/errs"
)

// lazyImages is the image.PageSink of a restore point whose dump cannot be lazy. It writes the images that a lazy dump would,
// and drops the pages that such a dump omits. So the point is like any other: it needs no room for the memory here, and sends
// only what has changed.
type lazyImages struct {
	dir    string
	spaces uint32
	space  image.Space
	w      *image.PagemapWriter // nil unless a space is open
}

func (l *lazyImages) Open(s image.Space) (err error) {
	if err := l.Close(); err != nil {
		return err
	}
	l.spaces++
	l.space = s
	l.w, err = image.NewPagemapWriter(l.dir, s, l.spaces)
	return err
}

func (l *lazyImages) Run(addr uint64, flags uint32, data []byte) error {
	if l.space.Kind == image.Process && flags&image.PELazy != 0 {
		return l.w.Hole(addr, image.PELazy, uint64(len(data)/image.PageSize))
	}
	return l.w.Run(addr, flags, data)
}

func (l *lazyImages) Hole(addr uint64, _ uint32, _ uint64) error {
	return errs.New(errs.Failed, "CRIU has left page %#x of %s out of a full dump", addr, l.space)
}

// Close closes the open space. It is idempotent.
func (l *lazyImages) Close() error {
	w := l.w
	l.w = nil
	if w == nil {
		return nil
	}
	return w.Close()
}
