package image

import (
	"fmt"
	"math"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protowire"
)

// A field of file_entry, and kinds of open files (images/fdinfo.proto).
const (
	fieldRegular = 3

	typeRegular = 1
	typePipe    = 2
	typeFIFO    = 3
	typeUnix    = 5
	typeEventfd = 6
	typeTimer   = 17
)

// drover's own fields in CRIU's messages. CRIU and earlier releases ignore them.
const (
	ownReadAt   = 1000 // timerfd_entry
	ownOption   = 1000 // inet_sk_entry and unix_sk_entry; repeated
	ownLayer    = 1001 // inet_sk_entry, like the next two
	ownSteering = 1002
	ownPlace    = 1003
	ownFlags    = 1000 // reg_file_entry of a FIFO or a semaphore
	ownPipeSize = 1001
	ownCount    = 1002
)

// Repairs lists the open files of a dump that may need repair, because CRIU would not restore them as they were.
type Repairs struct {
	Timers   []Timer
	FIFOs    []FIFO
	Sockets  []Socket
	Eventfds []Eventfd
	Epolls   []EpollFile // only those with an entry that has fired
	// PipeWriters has the ids of the write ends of unnamed pipes, unless they ask for SIGIO.
	PipeWriters []uint64
}

// EpollFile is an epoll file in CRIU's images.
type EpollFile struct {
	ID      uint64
	Watches []Watch
}

// HasFired reports whether this is an EPOLLONESHOT entry that has reported an event, and was not armed again.
func (w Watch) HasFired() bool {
	return w.Events&(unix.EPOLLONESHOT|unix.EPOLLERR) == unix.EPOLLONESHOT
}

// Timer is a timerfd.
type Timer struct {
	ID    uint64
	Clock int32
	Flags int    // of timerfd_settime(2)
	Ticks uint64 // expirations that were not read
	Spec  unix.ItimerSpec
	// ReadAt is the wall-clock time, in nanoseconds, at which the remaining time in Spec.Value was read, or 0 if that is
	// unknown.
	ReadAt int64
}

// FIFO is an open named pipe.
type FIFO struct {
	ID, Pipe uint64 // Pipe is the same for all open files of one pipe
	Flags    int    // of open(2)
	// Unwritten says that no writer has come and gone, so that poll(2) reports no hang-up. CRIU would open a writer
	// and close it. Such a FIFO is therefore described as a regular file that is opened with O_NONBLOCK. Flags and Size
	// are left to the restore.
	Unwritten bool
	Size      int

	path uint64 // id of the entry with its path
}

// Socket is an internet or unix socket.
type Socket struct {
	ID, Inode uint64
	Options   []SocketOption // only the options that CRIU does not save

	IsConnection bool     // it is a TCP socket with a peer
	HasLayer     bool     // see End.HasLayer
	Binding      *Binding // nil unless it has a port and no peer

	UnixBacklog int      // of a unix listener
	Peer        uint64   // the inode at the other end of a unix socket of the tree, or 0
	Unlinked    bool     // see HasUnlinked
	ShutDown    bool     // a unix socket is shut down in either direction
	Unix        *UnixEnd // nil unless it is such an end
}

// SocketOption is a value for setsockopt(2).
type SocketOption struct {
	Level, Name int
	Value       []byte
}

// Eventfd is an eventfd.
type Eventfd struct {
	ID, Count uint64
	Flags     int // of fcntl(2)
	// Semaphore says that the eventfd has EFD_SEMAPHORE, which CRIU drops. It is therefore described as a regular file
	// that CRIU inherits by Key. Count and Flags are left to the restore.
	Semaphore bool
}

// Key returns the key under which CRIU must be given a semaphore.
func (e Eventfd) Key() string { return fmt.Sprint("drover-semaphore-", e.ID) }

// ReadRepairs reads the open files that may need repair from the images in dir. It leaves out FIFOs whose name was
// deleted.
func ReadRepairs(dir string) (all Repairs, err error) {
	var f, inner fields
	flags := map[uint64]int{} // of regular entries, by id
	err = eachRecordIfAny(dir, filesImage, magicFiles, func(b []byte) error {
		var ok bool
		if f, ok = parseInto(f, b); !ok {
			return bad(filesImage, "its entry cannot be read")
		}
		inner = inner[:0]
		if len(f) > 0 { // the last field is the message specific to the kind of file
			inner, _ = parseInto(inner, f[len(f)-1].bytes)
		}
		switch id := f.number(2); f.number(1) {
		case typeTimer:
			all.Timers = append(all.Timers, timerOf(id, inner))
		case typeFIFO:
			all.FIFOs = append(all.FIFOs, FIFO{ID: id, Pipe: inner.number(2), Flags: flags[inner.number(3)], path: inner.number(3)})
		case typeUnix:
			all.Sockets = append(all.Sockets, socketOf(id, inner).withUnix(inner))
		case typeInet:
			all.Sockets = append(all.Sockets, socketOf(id, inner).withInet(inner))
		case typeEventfd:
			all.Eventfds = append(all.Eventfds, Eventfd{ID: id, Flags: int(inner.number(2)), Count: inner.number(4)})
		case typePipe:
			if inner.number(3)&(unix.O_ACCMODE|unix.O_ASYNC) == unix.O_WRONLY {
				all.PipeWriters = append(all.PipeWriters, id)
			}
		case typeEpoll:
			if watches := watchesOf(inner); slices.ContainsFunc(watches, Watch.HasFired) {
				all.Epolls = append(all.Epolls, EpollFile{id, watches})
			}
		case typeRegular:
			flags[id] = int(inner.number(2))
			if size, is := inner.one(ownPipeSize); is {
				all.FIFOs = append(all.FIFOs, FIFO{ID: id, Flags: int(inner.number(ownFlags)), Unwritten: true, Size: int(size)})
			}
			if count, is := inner.one(ownCount); is {
				all.Eventfds = append(all.Eventfds, Eventfd{ID: id, Flags: int(inner.number(ownFlags)), Count: count, Semaphore: true})
			}
		}
		return nil
	})
	if err != nil || len(all.FIFOs) == 0 {
		return all, err
	}
	nameless, err := remappedFiles(dir)
	all.FIFOs = slices.DeleteFunc(all.FIFOs, func(p FIFO) bool { return !p.Unwritten && nameless[p.path] })
	return all, err
}

// timerOf decodes a timerfd_entry (images/timerfd.proto).
func timerOf(id uint64, f fields) Timer {
	t := Timer{ID: id, Clock: int32(f.number(4)), Ticks: f.number(5), Flags: int(f.number(6)), ReadAt: int64(f.number(ownReadAt))}
	t.Spec.Value = unix.Timespec{Sec: int64(f.number(7)), Nsec: int64(f.number(8))}
	t.Spec.Interval = unix.Timespec{Sec: int64(f.number(9)), Nsec: int64(f.number(10))}
	return t
}

// watchesOf decodes the entries of an eventpoll_file_entry (images/eventpoll.proto).
func watchesOf(f fields) (all []Watch) {
	var w fields
	for b := range f.strings(4) {
		w, _ = parseInto(w, b)
		all = append(all, Watch{FD: int32(w.number(2)), Events: uint32(w.number(3)), Data: w.number(4)})
	}
	return all
}

// socketOf decodes an inet_sk_entry or a unix_sk_entry.
func socketOf(id uint64, f fields) Socket {
	s := Socket{ID: id, Inode: f.number(2)}
	for b := range f.strings(ownOption) {
		o, _ := parse(b)
		s.Options = append(s.Options, SocketOption{int(o.number(1)), int(o.number(2)), []byte(o.text(3))})
	}
	return s
}

// WriteRepairs writes changed files into the images of the dump from which they were read: all timers, the options of
// sockets, and what has become Unwritten or a Semaphore. It must be called only once for a dump.
func WriteRepairs(dir string, all Repairs) error {
	type change func(inner []byte) []byte
	changes, regular, paths := map[uint64]change{}, map[uint64]bool{}, map[uint64][]byte{}
	for _, t := range all.Timers {
		changes[t.ID] = t.over
	}
	for _, s := range all.Sockets {
		if len(s.Options) > 0 || s.HasLayer || s.IsSteered() {
			changes[s.ID] = s.over
		}
	}
	for _, p := range all.FIFOs {
		if p.Unwritten { // CRIU writes a FIFO's path before the FIFO
			changes[p.ID], regular[p.ID], paths[p.path] = func([]byte) []byte { return p.over(paths[p.path]) }, true, nil
		}
	}
	for _, e := range all.Eventfds {
		if e.Semaphore {
			changes[e.ID], regular[e.ID] = e.over, true
		}
	}
	if len(changes) == 0 {
		return nil
	}
	out := imageHead(magicFiles)
	err := eachRecord(dir, filesImage, magicFiles, func(record []byte) error {
		f, ok := parse(record)
		if !ok || len(f) == 0 {
			return bad(filesImage, "its entry cannot be read")
		}
		kind, id, inner := f.number(1), f.number(2), f[len(f)-1]
		if _, wanted := paths[id]; wanted {
			paths[id] = slices.Clone(inner.bytes)
		}
		if regular[id] {
			kind, inner.num = typeRegular, fieldRegular
		}
		if change := changes[id]; change != nil {
			record = withText(withNumber(withNumber(nil, 1, kind), 2, id), inner.num, string(change(inner.bytes)))
		}
		out = withRecord(out, record)
		return nil
	})
	if err == nil && len(regular) > 0 {
		err = retype(dir, regular)
	}
	if err != nil {
		return err
	}
	return replace(filepath.Join(dir, filesImage), out)
}

// withNumbers sets numeric fields of a protobuf record. pairs alternates field numbers and values. They are appended,
// because the last value of a field is the one that counts.
func withNumbers(record []byte, pairs ...uint64) []byte {
	for pair := range slices.Chunk(pairs, 2) {
		record = withNumber(record, protowire.Number(pair[0]), pair[1])
	}
	return record
}

// over returns a timerfd_entry with the timer's state.
func (t Timer) over(entry []byte) []byte {
	return withNumbers(entry, 5, t.Ticks, 7, uint64(t.Spec.Value.Sec), 8, uint64(t.Spec.Value.Nsec), ownReadAt, uint64(t.ReadAt))
}

// over returns a socket's entry with its options.
func (s Socket) over(entry []byte) []byte {
	for _, o := range s.Options {
		entry = withText(entry, ownOption, string(withText(withNumbers(nil, 1, uint64(o.Level), 2, uint64(o.Name)), 3, string(o.Value))))
	}
	if s.HasLayer {
		entry = withNumber(entry, ownLayer, 1)
	}
	if s.IsSteered() {
		entry = appendBytes(withNumber(entry, ownPlace, uint64(s.Binding.Place)), ownSteering, memoryOf(s.Binding.Steering))
	}
	return entry
}

// over turns the reg_file_entry of the FIFO's path into that of the FIFO, without an offset.
func (p FIFO) over(entry []byte) []byte {
	return withNumbers(entry, 1, p.ID, 2, uint64(p.Flags|unix.O_NONBLOCK), 3, math.MaxUint64, ownFlags, uint64(p.Flags), ownPipeSize, uint64(p.Size))
}

// over turns an eventfd_file_entry into the reg_file_entry of an inherited file.
func (e Eventfd) over(entry []byte) []byte {
	f, _ := parse(entry)
	entry = withNumbers(nil, 1, e.ID, 2, uint64(e.Flags), 3, 0, ownFlags, uint64(e.Flags), ownCount, e.Count)
	return withText(withText(entry, 5, f.text(3)), 6, "/"+e.Key())
}

// retype marks the descriptors of the files with these ids as those of regular files.
func retype(dir string, ids map[uint64]bool) error {
	tables, err := filepath.Glob(filepath.Join(dir, "fdinfo-*.img"))
	for _, table := range tables {
		out, changed := imageHead(magicFdinfo), false
		err = eachRecord(dir, filepath.Base(table), magicFdinfo, func(record []byte) error {
			if f, _ := parse(record); ids[f.number(1)] {
				record, changed = withNumber(record, 3, typeRegular), true
			}
			out = withRecord(out, record)
			return nil
		})
		if err == nil && changed {
			err = replace(table, out)
		}
		if err != nil {
			break
		}
	}
	return err
}
