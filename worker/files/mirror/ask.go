package mirror

import (
	"bufio"
	"context"
	"errors"
	"io"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/crypto/blocksum"
	"drover/internal/errs"
)

const (
	// leastKnown is the smallest file that Ask asks about. Sending smaller ones is faster.
	leastKnown = 256 << 10
	// maxKnown bounds how many files Ask asks about.
	maxKnown = 10_000
	// maxOfAll replaces maxKnown for a Root.
	maxOfAll = 200_000
)

// Root is the Volume.About of a root file system. Ask asks for its small files too: a target is likely to have them.
const Root = "root"

// Part is the Volume.About of a volume that consists of selected files in a directory that belongs to the host. Apply
// leaves the directory's attributes as they are.
const Part = "part"

// earlier is an earlier version of a file, which the copy holds under a temporary name.
type earlier struct {
	number  int
	content content
}

// Ask asks Tell, at the other end of conn, for the block digests of earlier file versions on the target, so that passes
// send only differences. Call it once, before the first pass. It returns the bytes that the target has. After an error
// conn must be closed, and the source continues as if the target had none.
func (s *Source) Ask(ctx context.Context, all []Volume, reserve func(need int64) int64, conn io.ReadWriter) (bytes int64, err error) {
	w := writer{bufio.NewWriter(conn)}
	if _, err := w.Write(append([]byte{byte(blocksum.Common())}, s.key[:]...)); err != nil {
		return 0, err
	}
	type file struct{ volume, number int }
	type question struct {
		path string
		size int64
	}
	asked := map[file]question{}
	defer func() {
		if err != nil { // the target may have prepared any of them
			for f := range asked {
				v := s.volume(f.volume)
				v.spare = append(v.spare, f.number)
			}
		}
	}()
	for _, v := range all {
		if tmpfs, err := onTmpfs(v.Dir); err != nil || tmpfs || v.About == Part { // a tmpfs leaves no earlier version once it is unmounted
			continue
		}
		entries, err := scan(ctx, v.Dir, v.Skip)
		if err != nil {
			return 0, err
		}
		least, most := int64(leastKnown), maxKnown
		if v.About == Root {
			least, most = 1, maxOfAll
		}
		met := map[inode]bool{}
		for i := range entries {
			e := &entries[i]
			if e.kind() != unix.S_IFREG || e.stat.Size < least || met[e.id()] || len(asked) >= most {
				continue
			}
			met[e.id()] = true
			need := (e.stat.Size + block - 1) / block * int64(len(digest{}))
			if reserve != nil && e.stat.Size >= leastKnown && reserve(need) < need {
				continue
			}
			number := s.number()
			asked[file{v.Number, number}] = question{e.path, e.stat.Size}
			if err := w.record(record{Do: doFile, Volume: v.Number, Number: number, Path: e.path, Size: e.stat.Size}, nil); err != nil {
				return 0, err
			}
		}
	}
	if err := errors.Join(w.record(record{Do: doEnd}, nil), w.Flush()); err != nil {
		return 0, err
	}

	found := map[file]*earlier{}
	in := reader{Reader: bufio.NewReader(conn)}
	var at *earlier
	var size int64 // upper bound of its size
	for {
		r, err := in.record()
		if err != nil {
			return 0, err
		}
		switch f := (file{r.Volume, r.Number}); {
		case r.Do == doEnd:
			for f, e := range found {
				v := s.volume(f.volume)
				v.earlier[asked[f].path] = e
				s.kept += e.content.size()
			}
			return bytes, nil
		case r.Do == doFile && asked[f].path != "" && found[f] == nil:
			at, size = &earlier{number: r.Number}, asked[f].size
			found[f] = at
		case r.Do == doData && at != nil && r.At >= 0 && r.At < size && r.At%chunk == 0 && r.Size > 0 && r.Size <= chunk/block:
			b, err := in.bytes(r.Size * int64(len(digest{})))
			if err != nil {
				return 0, err
			}
			sums := make([]digest, 0, r.Size)
			for sum := range slices.Chunk(b, len(digest{})) {
				sums = append(sums, digest(sum))
			}
			at.content.set(r.At/chunk, sums)
			bytes += r.Size * block
		default:
			return 0, errs.New(errs.Invalid, "the target reported a file that was not requested")
		}
	}
}

// adopt renames the target's earlier version of a file to the file's path, so that only differences need to be sent. It
// returns nil if there is no earlier version.
func (v *volume) adopt(e *entry) (*node, error) {
	had := v.earlier[e.path]
	if had == nil || e.kind() != unix.S_IFREG {
		return nil, nil //nolint:nilnil // it has none
	}
	delete(v.earlier, e.path)
	n := &node{id: e.id(), kind: e.kind(), content: had.content}
	v.nodes[n.id] = n
	v.name(n, e.path)
	return n, v.say(record{Do: doPlace, Path: e.path, Number: had.number})
}

// dropSpare removes a temporary name from the copy, if it exists.
func (v *volume) dropSpare(number int) error {
	v.stirred["."] = true
	return v.say(record{Do: doDrop, Path: keptName(number)})
}

// dropOne drops a path's earlier version, if it was not used.
func (v *volume) dropOne(path string) error {
	had := v.earlier[path]
	if had == nil {
		return nil
	}
	delete(v.earlier, path)
	v.source.kept -= had.content.size()
	return v.dropSpare(had.number)
}

// dropEarlier drops the earlier versions of files that no longer exist, and those left by a failed Ask.
func (v *volume) dropEarlier(all []entry) error {
	for _, number := range v.spare {
		if err := v.dropSpare(number); err != nil {
			return err
		}
	}
	if v.spare = nil; len(v.earlier) == 0 {
		return nil
	}
	there := map[string]bool{}
	for i := range all {
		there[all[i].path] = all[i].kind() == unix.S_IFREG
	}
	for path := range v.earlier {
		if there[path] {
			continue
		}
		if err := v.dropOne(path); err != nil {
			return err
		}
	}
	return nil
}
