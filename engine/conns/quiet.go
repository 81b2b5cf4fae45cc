package conns

import (
	"time"

	"drover/engine/image"
	"drover/internal/wait"
)

// minAge is how long a connection must have existed before a duplicate is taken from a running program.
const minAge = 100 * time.Millisecond

// Lister lists the quiet connections of one running tree again and again. The zero value is ready for use.
//
// Options are read through a duplicate, which harms a program that closes the connection just then: see
// osfile.DuplicateFrom. So it reads those of each class once, and leaves out new connections.
type Lister struct {
	options *optionLists
	seen    map[uint64]bool // the inodes of the sockets at the last scan
	seenAt  time.Time
}

// Quiet returns a forecast of Choose. The first pid is the tree's root.
func (l *Lister) Quiet(pids []int) (c image.Carried, err error) {
	r, err := newReading(pids)
	if err != nil {
		return c, err
	}
	defer r.network.Close()
	if l.options == nil {
		if _, err := l.scan(r); err != nil {
			return c, err
		}
		l.options, r.options.ofClass = r.options, map[string]uint32{}
	}
	l.options.defaults, r.options = r.options.defaults, l.options // the earlier ones have a closed namespace
	wait.For(minAge - time.Since(l.seenAt))
	before := l.seen
	tables, err := l.scan(r)
	if err != nil {
		return c, err
	}
	descriptors := countDescriptors(tables, func(f *file) bool { return f.isQuiet }) // a thread that waits in read has a reference too
	chosen := func(f *file) bool { return f.isQuiet && descriptors[f.id] == 1 && before[f.inode] }
	for _, t := range tables {
		if t.count(chosen) < leastInProcess {
			continue
		}
		if all, err := t.connections(chosen, r.options); err == nil { // else the process has ended
			c.Tables = append(c.Tables, image.CarriedTable{Connections: all})
		}
	}
	err = r.finish(&c)
	return c, err
}

func (l *Lister) scan(r *reading) ([]*table, error) {
	tables, err := r.tables()
	if err != nil {
		return nil, err
	}
	l.seen, l.seenAt = map[uint64]bool{}, time.Now()
	for _, t := range tables {
		for i := range t.files {
			if t.files[i].isSocket {
				l.seen[t.files[i].inode] = true
			}
		}
	}
	return tables, nil
}
