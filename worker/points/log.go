package points

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/crypto/atrest"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// A point is durable as soon as its changes are, which are written sequentially as received. Writing each page to its
// place takes several times longer, so that is done only occasionally, for many changes at once.

const (
	logPrefix = "changes" // of all files of the log
	logState  = ".json"
	logNew    = logPrefix + "-new" // until it is complete
	logBlock  = 512 << 10          // is written at once
	// changesFormat is encrypted if its base is, and compressed by S2 or zstd.
	changesFormat = 3
)

// changes bring a copy from the point before to Point, whose Dir is the file that they are in.
type changes struct {
	workerapi.Point
	Base time.Time `json:"base"` // the instant of the point before
	Size int64     `json:"size"` // in bytes; the file may be longer
	// Signature ties the file to this description, if the point is sealed.
	Signature []byte `json:"signature,omitempty"`
}

// changesState is the sidecar file that marks a changes file complete.
type changesState struct {
	Format int `json:"format"`
	changes
}

// shared returns the number of changes up to the newest point that is not apart, or 0. The caller holds Store.mu.
func (k *kept) shared() int {
	n := len(k.log)
	for n > 0 && k.log[n-1].Apart {
		n--
	}
	return n
}

// logged returns how many bytes the log has, and fullLog how many it may have before it is folded. Store.mu is held.
func (k *kept) logged() (bytes int64) {
	for _, c := range k.log {
		bytes += c.Size
	}
	return bytes
}

func (k *kept) fullLog() int64 { return max(leastLog, k.bytes/logPart) }

// loadLog finds the changes that follow the base. It removes the others, unless some of them are newer: then one in
// between cannot be read, and all stay.
func (k *kept) loadLog() {
	var all []changes
	sealed := k.newest() != nil && k.newest().Sealed
	for _, path := range k.orphansLocked() {
		path, described := strings.CutSuffix(path, logState)
		_, missing := os.Lstat(path + logState)
		if !described && (missing == nil || describesLast(sealed)) {
			continue
		}
		c, err := readChanges(path, sealed)
		if err != nil {
			c = unreadableChanges(k, path, err)
		}
		all = append(all, c)
	}
	slices.SortFunc(all, func(a, b changes) int { return cmp.Or(a.Compare(b.Point), cmp.Compare(a.Dir, b.Dir)) })
	for i, c := range all {
		_, err := os.Lstat(c.Dir)
		if errors.Is(err, fs.ErrNotExist) && i == len(all)-1 && k.newest() != nil && c.Compare(*k.newest()) > 0 &&
			os.Rename(filepath.Join(k.dir, logNew), c.Dir) == nil { // a crash has undone that
			continue
		}
		if err != nil {
			all[i].Damage = "cannot read its changes: " + err.Error()
		}
	}
	if len(all) > 0 {
		k.latest = all[len(all)-1].Point
	}
	for last := k.newest(); last != nil; last = k.newest() {
		i := slices.IndexFunc(all, func(c changes) bool { return c.Epoch == last.Epoch && c.Base.Equal(last.Time) && c.Damage == "" })
		if i < 0 {
			break
		}
		all[i].Sealed = last.Sealed
		k.log, all = append(k.log, all[i]), slices.Delete(all, i, i+1)
	}
	if n, newest := len(all), k.newest(); n > 0 && (newest == nil || all[n-1].Compare(*newest) > 0) {
		k.lost = &all[n-1].Point
		k.lost.Damage = cmp.Or(k.lost.Damage, "an earlier part of it is missing or cannot be read")
		k.s.log.Error("the newest restore points are damaged", "dir", k.dir, "error", k.lost.Damage)
		return
	}
	for _, path := range k.orphansLocked() {
		k.s.remove(path)
	}
}

// unreadableChanges describes damaged changes as well as their file's name allows.
func unreadableChanges(k *kept, path string, why error) (c changes) {
	at, _ := strconv.ParseInt(strings.TrimPrefix(filepath.Base(path), logPrefix+"-"), 10, 64) // else it counts as old
	c.Point = workerapi.Point{Workload: filepath.Base(k.dir), Time: time.Unix(0, at).UTC(), Dir: path}
	if base := k.sides[k.base].point; base != nil {
		c.Epoch, c.Source = base.Epoch, base.Source
	}
	c.Damage = "cannot read the description of " + path + ": " + why.Error()
	return c
}

// orphansLocked lists the files of the log that belong to none of its changes.
func (k *kept) orphansLocked() []string {
	files, _ := filepath.Glob(filepath.Join(k.dir, logPrefix+"*"))
	logged := map[string]bool{}
	for _, c := range k.log {
		logged[c.Dir], logged[c.Dir+logState] = true, true
	}
	return slices.DeleteFunc(files, func(path string) bool { return logged[path] })
}

// readChanges reads the description of changes. That of sealed ones must have its checksum.
func readChanges(path string, sealed bool) (changes, error) {
	b, err := readChecked(path + logState)
	if !sealed {
		err = allowUnchecked(err)
	}
	if err != nil {
		return changes{}, err
	}
	var c changesState
	if err := json.Unmarshal(b, &c); err != nil {
		return changes{}, err
	}
	if c.Format < firstChangesFormat || c.Format > changesFormat {
		return changes{}, errors.New("the format is not known")
	}
	if sealed && filepath.Base(path) != changesName(c.Time) { // its checksum fits wherever it is
		return changes{}, errors.New("it describes another point")
	}
	c.Dir = path
	return c.changes, nil
}

// changesName returns the file name of the changes that lead to the point of an instant.
func changesName(at time.Time) string { return logPrefix + "-" + strconv.FormatInt(at.UnixNano(), 10) }

// write marks the changes complete.
func (c changes) write() error {
	text, err := json.Marshal(changesState{changesFormat, c})
	if err != nil {
		return err
	}
	return writeChecked(c.Dir+logState, text)
}

func (c changes) remove() error {
	return errors.Join(os.Remove(c.Dir), os.Remove(c.Dir+logState))
}

// appendChanges receives the changes since the newest point into the log, and returns when they are on the disk. The
// caller holds kept.turn.
func (k *kept) appendChanges(o offer, key *atrest.Key, in *frames) (p workerapi.Point, err error) {
	path := filepath.Join(k.dir, logNew)
	f, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_RDWR, 0o600)
	if err != nil {
		return p, err
	}
	defer func() {
		if err = errors.Join(err, f.Close()); err != nil {
			_ = os.Remove(path)
		}
	}()
	c, out, sum := changes{Base: o.Base}, atrest.Open(f, key), atrest.Sum{}
	out.Track(func(_ int64, by atrest.Sum) { sum = sum.Plus(by) })
	if c.Size, err = writeLog(out, in); err != nil {
		return p, err
	}
	end, err := in.end()
	if err != nil {
		return p, err
	}
	if err := f.Sync(); err != nil {
		return p, err
	}
	k.s.mu.Lock()
	c.Point = o.point(end.Time, k.bytes)
	c.Hold, c.Number, c.Contents, c.Started = end.Hold, end.Number, end.Contents, end.Started
	k.s.mu.Unlock()
	if c.Sealed = key != nil; c.Sealed {
		c.Signature = key.Sign(c.signed(sum))
	}
	c.Dir = filepath.Join(k.dir, changesName(end.Time))
	if err = c.write(); err == nil { // first, so that a file without its description means damage
		err = os.Rename(path, c.Dir)
	}
	if err != nil {
		return p, errors.Join(err, errs.Except(os.Remove(c.Dir+logState), fs.ErrNotExist))
	}
	k.s.mu.Lock()
	defer k.s.mu.Unlock()
	if !k.follows(o, key) { // the ones before have been given up meanwhile
		return p, errors.Join(errs.New(errs.Failed, "the point before could not be kept"), c.remove())
	}
	k.log, k.key, k.keep = append(k.log, c), key, &o.Keep
	return c.Point, nil
}

// writeLog writes what comes, and returns how much that was.
func writeLog(f *atrest.File, in io.Reader) (size int64, err error) {
	buf := make([]byte, logBlock)
	for {
		n, err := 0, error(nil)
		for n < len(buf) && err == nil { // not io.ReadFull, which does not tell the end from a cut
			var more int
			more, err = in.Read(buf[n:])
			n += more
		}
		last := errors.Is(err, io.EOF)
		if err != nil && !last {
			return size, err
		}
		whole := (n + atrest.BlockSize - 1) / atrest.BlockSize * atrest.BlockSize
		clear(buf[n:whole])
		if _, err := f.WriteAt(buf[:whole], size); err != nil {
			return size, err
		}
		if size += int64(n); last {
			return size, nil
		}
	}
}

// signed returns what Signature is of. sum is that of all segments of the file.
func (c changes) signed(sum atrest.Sum) []byte {
	text := fmt.Appendf(nil, "changes %v %q %q %d %d %d %d %d %d %x",
		identityOf(c.Point), c.Source, c.With, c.Order, c.Line, c.Branch.Unix(), c.Bytes, c.Base.UnixNano(), c.Size, sum)
	if c.signsStart() {
		text = fmt.Appendf(text, " %d", c.Started.UnixNano())
	}
	return text
}

// described reports whether the description on the disk is still c.
func (c changes) described() bool {
	uncache(c.Dir + logState)
	stored, err := readChanges(c.Dir, c.Sealed)
	return err == nil && bytes.Equal(c.signed(atrest.Sum{}), stored.signed(atrest.Sum{}))
}

// open opens the file, and checks that its blocks are the right ones if they decrypt. Unless between is nil, it also
// decrypts them from the disk, and calls that after each segment.
func (c changes) open(key *atrest.Key, between func() error) (_ *atrest.File, err error) {
	if c.Sealed && key == nil {
		return nil, errNoKey
	}
	each, flags := func(int64, []byte) error { return nil }, unix.O_DIRECT
	if between == nil {
		each, flags, between = nil, 0, func() error { return nil }
	}
	f, err := os.OpenFile(c.Dir, os.O_RDONLY|flags, 0)
	if errors.Is(err, unix.EINVAL) { // the file system has no O_DIRECT
		f, err = os.Open(c.Dir)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil, atrest.Damage{What: c.Dir + " is missing"}
	} else if err != nil {
		return nil, atrest.AsDamage(err)
	}
	defer func() {
		if err != nil {
			f.Close()
		}
	}()
	in, all := atrest.Open(f, key), atrest.Sum{}
	if size, err := in.Size(); err != nil || size < c.Size {
		return nil, atrest.Damage{What: c.Dir + " is cut short"}
	}
	for n := int64(0); key != nil && n*atrest.SegmentSize < c.Size; n++ {
		sum, err := in.ReadSegment(n, each)
		if err = cmp.Or(err, between()); err != nil {
			return nil, err
		}
		all = all.Plus(sum)
	}
	if c.Sealed && !hmac.Equal(c.Signature, key.Sign(c.signed(all))) {
		return nil, atrest.Damage{What: c.Dir + " has lost blocks, or has foreign ones"}
	}
	return in, nil
}

// check reads all of the file; see open.
func (c changes) check(key *atrest.Key, between func() error) error {
	f, err := c.open(key, between)
	if err != nil {
		return err
	}
	return f.OS().Close()
}

// replay makes the changes to a side that has the point before them.
func (c changes) replay(ctx context.Context, to *side, before workerapi.Point, key *atrest.Key) error {
	f, err := c.open(key, nil)
	if err != nil {
		return err
	}
	defer f.OS().Close()
	s := to.seal
	if to.seal = nil; !c.Sealed {
		s = nil
	} else if s == nil || s.isOf(before) != nil {
		if s, err = sealFor(to.dir, before, key); err != nil {
			return err
		}
	}
	if err := s.apply(ctx, to.dir, key, bufio.NewReaderSize(io.NewSectionReader(f, 0, c.Size), logBlock)); err != nil {
		return err
	}
	if err := s.commit(to.dir, c.Point); err != nil {
		return err
	}
	to.seal = s
	return nil
}
