package points

import (
	"bytes"
	"context"
	"errors"
	"path/filepath"

	"drover/internal/crypto/atrest"
	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/files/mirror"
)

// This file has all that is known of the points that earlier releases have stored. They are read as they are, because a
// conversion would need their keys, which a point host does not have when it starts. They disappear as they expire: a
// new point never follows an unsealed one (see kept.follows).
//
// Release 0.2.0 has stored no checksums, twins of descriptions, marks of unfinished points, seals or repositories. Under
// the first coordinators that ordered points, it has not encrypted them either. A nil key reads those.

// firstChangesFormat is the oldest format of the log. Formats 1 and 2 are compressed by zstd alone, and 1 is plain. The
// reader tells both from the data. Their changes were once in a single file, whose name is logPrefix.
const firstChangesFormat = 1

// errUnchecked is what readChecked returns with a description of release 0.2.0.
var errUnchecked = errors.New("it has no checksum")

// isUnchecked reports whether a description is one of release 0.2.0, which begins with its format.
func isUnchecked(text []byte) bool { return bytes.HasPrefix(text, []byte(`{"format":`)) }

// allowUnchecked returns an error of readChecked, unless it only says that there is no checksum.
func allowUnchecked(err error) error { return errs.Except(err, errUnchecked) }

// predatesTwins reports whether the point in dir was stored without a copy of its description.
func predatesTwins(dir string) bool {
	_, err := readChecked(filepath.Join(dir, stateFile))
	return errors.Is(err, errUnchecked) && !hasFile(dir, stateTwin)
}

// predatesMarks reports whether the complete side in dir was stored by a release that did not mark the other side as
// unfinished.
func predatesMarks(dir string) bool { return !hasFile(dir, stateTwin) }

// predatesRepositories reports whether a point was stored by a release that did not pack any. It stays whole.
func predatesRepositories(p workerapi.Point) bool { return p.Number == 0 }

// describesLast reports whether the description of a log's changes may have been written after them. Changes without
// one are then unfinished, and not damaged.
func describesLast(sealed bool) bool { return !sealed }

// signsStart reports whether the signature of the changes covers the start of their tree. Before 0.4.0 none was recorded.
func (c changes) signsStart() bool { return !c.Started.IsZero() }

// errPlain says that a point is not encrypted, so that nothing tells whether it is intact.
var errPlain = errors.New("it is not encrypted")

// sealOfUnsealed returns a seal for a point that was stored without one. It takes the files as they are.
func sealOfUnsealed(ctx context.Context, dir string, p workerapi.Point, ring *atrest.Key) (*seal, error) {
	id := keyOf(dir)
	switch {
	case id == "":
		return nil, errPlain
	case ring.For(id) == nil:
		return nil, errNoKey
	}
	var s *seal
	var err error
	if hasFile(dir, sealFile) { // a host without seals has passed it on, and a restore would check it
		s, err = readSeal(dir, ring.For(id))
	} else {
		s, err = sealAsFound(ctx, dir, ring.For(id))
	}
	if err == nil {
		s.identity = identityOf(p)
	}
	return s, err
}

// checkUnsealed is check for a point without a seal. It can only tell whether the blocks decrypt.
func checkUnsealed(ctx context.Context, dir string, key *atrest.Key, how mirror.Reading) error {
	if key == nil || how == mirror.Tables {
		return nil
	}
	s, err := sealAsFound(ctx, dir, key)
	if err != nil {
		return err
	}
	return s.checking(dir, how, func(c mirror.Checker) error { return c.All(ctx) })
}
