package inject

import (
	"fmt"
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"drover/internal/linux/cloning"
	"drover/internal/linux/forklink"
	"drover/internal/linux/image"
)

// fillerLink is the injector's end of a forklink.ForkLink. Each function waits for one step, and may be called again.
type fillerLink struct {
	forklink.ForkLink
	offered        func() error
	shared, filled func() (forklink.ForkPages, error)
}

// linkFiller begins to offer the pages that the forks could share.
func linkFiller(socket int) error {
	own, err := unix.FcntlInt(uintptr(socket), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return err
	}
	l := &fillerLink{}
	if l.ForkLink, err = forklink.OpenForkLink(os.NewFile(uintptr(own), "filler")); err != nil {
		return err
	}
	l.offered = sync.OnceValue(func() error { return l.Send(forklink.LinkOffer, offerOf(clones.families)) })
	l.shared, l.filled = l.answer(forklink.LinkShared), l.answer(forklink.LinkFilled)
	go l.offered() //nolint:errcheck // fill gets the result
	clones.filler = l
	return nil
}

func offerOf(families []image.Family) forklink.ForkPages {
	offer := forklink.ForkPages{}
	for _, f := range families {
		if len(f.Forks) > 0 {
			offer[f.Pid] = map[int][]image.Range{}
		}
		for i := range f.Forks {
			offer[f.Pid][f.Forks[i].Pid()] = cloning.Sharable(&f.Process, &f.Forks[i])
		}
	}
	return offer
}

func (l *fillerLink) answer(kind forklink.LinkKind) func() (forklink.ForkPages, error) {
	return sync.OnceValues(func() (forklink.ForkPages, error) {
		pages, err := l.Await(kind)
		if err != nil {
			return nil, fmt.Errorf("wait for the filler: %w", err)
		}
		return pages, nil
	})
}

// fill tells the filler that CRIU holds the parents. l may be nil.
func (l *fillerLink) fill() (err error) {
	if l == nil {
		return nil
	}
	if err = l.offered(); err == nil {
		err = l.Send(forklink.LinkFill, nil)
	}
	if err != nil {
		return fmt.Errorf("ask the filler for shared pages: %w", err)
	}
	return nil
}
