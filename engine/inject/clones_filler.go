package inject

import (
	"fmt"
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/engine/tasks"
)

// fillerLink is the injector's end of a tasks.ForkLink. Each function waits for one step, and may be called again.
type fillerLink struct {
	tasks.ForkLink
	offered        func() error
	shared, filled func() (tasks.ForkPages, error)
}

// linkFiller begins to offer the pages that the forks could share.
func linkFiller(socket int) error {
	own, err := unix.FcntlInt(uintptr(socket), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return err
	}
	l := &fillerLink{}
	if l.ForkLink, err = tasks.OpenForkLink(os.NewFile(uintptr(own), "filler")); err != nil {
		return err
	}
	l.offered = sync.OnceValue(func() error { return l.Send(tasks.LinkOffer, offerOf(clones.families)) })
	l.shared, l.filled = l.answer(tasks.LinkShared), l.answer(tasks.LinkFilled)
	go l.offered() //nolint:errcheck // fill gets the result
	clones.filler = l
	return nil
}

func offerOf(families []image.Family) tasks.ForkPages {
	offer := tasks.ForkPages{}
	for _, f := range families {
		if len(f.Forks) > 0 {
			offer[f.Pid] = map[int][]image.Range{}
		}
		for i := range f.Forks {
			offer[f.Pid][f.Forks[i].Pid()] = tasks.Sharable(&f.Process, &f.Forks[i])
		}
	}
	return offer
}

func (l *fillerLink) answer(kind tasks.LinkKind) func() (tasks.ForkPages, error) {
	return sync.OnceValues(func() (tasks.ForkPages, error) {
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
		err = l.Send(tasks.LinkFill, nil)
	}
	if err != nil {
		return fmt.Errorf("ask the filler for shared pages: %w", err)
	}
	return nil
}
