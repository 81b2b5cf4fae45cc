package mirror

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/crypto/blocksum"
	"drover/internal/errs"
)

// Tell answers Ask. open returns a volume's copy and a directory that may hold earlier versions of its files, or nil;
// Tell closes both. Tell copies the requested files into the copy under temporary names and sends their block digests,
// so their origin and age do not matter. It returns the bytes copied.
func Tell(ctx context.Context, conn io.ReadWriter, open func(number int) (Volume, *os.File, error)) (bytes int64, err error) {
	in := reader{Reader: bufio.NewReader(conn)}
	var how [1 + blocksum.KeySize]byte
	if _, err := io.ReadFull(in, how[:]); err != nil {
		return 0, cutShort(err)
	}
	digests := blocksum.New(blocksum.Kind(how[0]), [blocksum.KeySize]byte(how[1:]))
	if digests == nil {
		return 0, errs.New(errs.Unavailable, "this machine cannot compute digests of kind %d", how[0])
	}
	var asked []record
	for {
		r, err := in.record()
		if err != nil {
			return 0, err
		}
		if r.Do == doEnd {
			break
		}
		if r.Do != doFile || r.Number <= 0 || r.Size <= 0 || len(r.Path) > MaxPath || len(asked) == maxOfAll {
			return 0, errs.New(errs.Invalid, "received an invalid file request")
		}
		asked = append(asked, record{Volume: r.Volume, Number: r.Number, Path: r.Path, Size: r.Size})
	}

	t := teller{digests: digests, out: writer{bufio.NewWriter(conn)}, open: open}
	defer t.leave()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		_, _ = in.ReadByte() // returns when the source closes the connection
		cancel()
	}()
	for _, r := range asked {
		if err = t.tell(ctx, r); err != nil {
			break
		}
	}
	if err == nil {
		err = errors.Join(t.out.record(record{Do: doEnd}, nil), t.out.Flush())
	}
	if err != nil {
		t.undo()
		return 0, err
	}
	return t.bytes, nil // if the source misses part of the answer, its first pass removes the temporary files
}

// teller copies earlier versions of files into the copy, and sends their digests to the source.
type teller struct {
	digests *blocksum.Summer
	out     writer
	open    func(number int) (Volume, *os.File, error)
	volume  int // the number of the open volume
	copy    Volume
	from    *os.File
	made    []record
	bytes   int64
}

func (t *teller) leave() {
	for _, d := range []*os.File{t.copy.Dir, t.from} {
		if d != nil {
			d.Close()
		}
	}
	t.copy.Dir, t.from = nil, nil
}

// undo removes the temporary files. Any that it cannot remove stay until the whole copy is removed.
func (t *teller) undo() {
	for _, r := range t.made {
		if t.turnTo(r.Volume) == nil {
			_ = unix.Unlinkat(int(t.copy.Dir.Fd()), keptName(r.Number), 0)
		}
	}
}

// turnTo opens a volume.
func (t *teller) turnTo(volume int) (err error) {
	if t.copy.Dir == nil || t.volume != volume {
		t.leave()
		t.volume = volume
		t.copy, t.from, err = t.open(volume)
	}
	return err
}

// tell offers one file. A file that is missing or cannot be copied is skipped, and the source sends it.
func (t *teller) tell(ctx context.Context, r record) (err error) {
	if err := t.turnTo(r.Volume); err != nil || t.from == nil {
		return err
	}
	fd, err := openBeneath(int(t.from.Fd()), r.Path, unix.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_NOATIME, unix.RESOLVE_NO_XDEV)
	if err != nil {
		return nil // there is no earlier version, or it is behind a link or a mount point
	}
	from := os.NewFile(uintptr(fd), r.Path)
	defer from.Close()
	info, err := from.Stat()
	if err != nil || !info.Mode().IsRegular() || info.Size() == 0 {
		return err
	}
	dir, name := int(t.copy.Dir.Fd()), keptName(r.Number)
	if fd, err = unix.Openat(dir, name, unix.O_RDWR|unix.O_CREAT|unix.O_EXCL|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0o600); err != nil {
		return err
	}
	to := os.NewFile(uintptr(fd), name)
	defer to.Close()
	size := min(info.Size(), r.Size)
	if err := clone(ctx, from, to, size); err != nil {
		return errors.Join(ctx.Err(), unix.Unlinkat(dir, name, 0))
	}
	t.made = append(t.made, r)
	t.bytes += size
	return t.sums(ctx, r, to, size)
}

// clone copies the first size bytes of a file, by reflink if possible and otherwise skipping holes.
func clone(ctx context.Context, from, to *os.File, size int64) error {
	if unix.IoctlFileClone(int(to.Fd()), int(from.Fd())) == nil {
		return to.Truncate(size)
	}
	if err := to.Truncate(size); err != nil {
		return err
	}
	for at := int64(0); at < size; {
		data, end, err := extent(from, at, size)
		if err != nil {
			return err
		}
		for at = data; at < end; {
			if err := ctx.Err(); err != nil {
				return err
			}
			n, err := copyPart(from, to, at, min(end-at, chunk))
			if err != nil {
				return err
			}
			if n == 0 { // it was cut short meanwhile
				return nil
			}
			at += n
		}
	}
	return nil
}

// copyPart copies up to n bytes at an offset, with copy_file_range(2) if the two files support it.
func copyPart(from, to *os.File, at, n int64) (int64, error) {
	in, out := at, at
	if done, err := unix.CopyFileRange(int(from.Fd()), &in, int(to.Fd()), &out, int(n), 0); err == nil {
		return int64(done), nil
	}
	return io.Copy(io.NewOffsetWriter(to, at), io.NewSectionReader(from, at, n))
}

// sums sends the block digests of a prepared file, chunk by chunk. Holes have the zero digest.
func (t *teller) sums(ctx context.Context, r record, f *os.File, size int64) error {
	if err := t.out.record(record{Do: doFile, Volume: r.Volume, Number: r.Number, Size: size}, nil); err != nil {
		return err
	}
	buf := make([]byte, min(size, chunk))
	var all []byte // of the chunk that at is in
	for at := int64(0); at < size; {
		if err := ctx.Err(); err != nil {
			return err
		}
		data, end, err := extent(f, at, size)
		if err != nil {
			return err
		}
		if data/chunk != at/chunk || data >= size {
			if err := t.flush(at/chunk, &all); err != nil {
				return err
			}
		}
		if data >= size {
			return nil
		}
		end = min(end, (data/chunk+1)*chunk)
		if _, err := f.ReadAt(buf[:end-data], data); err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		all = append(all, make([]byte, int(data%chunk/block)*len(digest{})-len(all))...)
		for b := range slices.Chunk(buf[:end-data], block) {
			sum := t.digests.Sum(b)
			all = append(all, sum[:]...)
		}
		if at = end; at%chunk == 0 || at == size {
			if err := t.flush((at-1)/chunk, &all); err != nil {
				return err
			}
		}
	}
	return nil
}

// flush sends the digests collected for chunk n, if there are any, and empties the list.
func (t *teller) flush(n int64, all *[]byte) error {
	if len(*all) == 0 {
		return nil
	}
	defer func() { *all = (*all)[:0] }()
	return t.out.record(record{Do: doData, At: n * chunk, Size: int64(len(*all) / len(digest{}))}, *all)
}
