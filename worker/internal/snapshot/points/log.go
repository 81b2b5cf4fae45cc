package points

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"drover/internal/atrest"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// A point is durable as soon as its changes are, which are written sequentially as received. Writing each page to its
// place takes several times longer, so that is done only occasionally, for many changes at once.

const (
	logPrefix = "changes" // of all files of the log; a release before it had one called so
	logState  = ".json"
	logBlock  = 512 << 10 // is written at once
	// changesFormat is encrypted if its base is, and compressed by S2 or zstd. Formats 1 and 2 are zstd alone.
	changesFormat = 3
)

// changes bring a copy from the point before to Point, whose Dir is the file that they are in.
type changes struct {
	workerapi.Point
	Base time.Time `json:"base"` // the instant of the point before
	Size int64     `json:"size"` // in bytes; the file may be longer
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

// loadLog finds the changes that follow the base, and removes others.
func (s *Store) loadLog(k *kept) {
	files, _ := filepath.Glob(filepath.Join(k.dir, logPrefix+"*"))
	var all []changes
	for _, path := range files {
		if c, err := readChanges(path); err == nil {
			all = append(all, c)
		}
	}
	slices.SortFunc(all, func(a, b changes) int { return cmp.Or(a.Compare(b.Point), cmp.Compare(a.Dir, b.Dir)) })
	if len(all) > 0 {
		k.latest = all[len(all)-1].Point
	}
	wanted := map[string]bool{}
	for last := k.newest(); last != nil; last = k.newest() {
		i := slices.IndexFunc(all, func(c changes) bool {
			return c.Epoch == last.Epoch && c.Base.Equal(last.Time) && !wanted[c.Dir]
		})
		if i < 0 {
			break
		}
		k.log = append(k.log, all[i])
		wanted[all[i].Dir], wanted[all[i].Dir+logState] = true, true
	}
	for _, path := range files {
		if !wanted[path] {
			s.remove(path)
		}
	}
}

func readChanges(path string) (changes, error) {
	b, err := os.ReadFile(path + logState)
	if err != nil {
		return changes{}, err
	}
	var c changesState
	if err := json.Unmarshal(b, &c); err != nil {
		return changes{}, err
	}
	if c.Format < plainFormat || c.Format > changesFormat {
		return changes{}, errors.New("the format is not known")
	}
	c.Dir = path
	return c.changes, nil
}

// write marks the changes complete.
func (c changes) write() error { return writeJSON(c.Dir+logState, changesState{changesFormat, c}) }

func (c changes) remove() error {
	return errors.Join(os.Remove(c.Dir+logState), os.Remove(c.Dir))
}

// appendChanges takes in the changes that follow the newest point, and returns when they are on the disk. The caller
// has the turn.
func (s *Store) appendChanges(k *kept, o offer, key *atrest.Key, in *frames) (p workerapi.Point, err error) {
	path := filepath.Join(k.dir, logPrefix+"-new")
	f, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_RDWR, 0o600)
	if err != nil {
		return p, err
	}
	defer func() {
		if err = errors.Join(err, f.Close()); err != nil {
			_ = os.Remove(path)
		}
	}()
	c := changes{Base: o.Base}
	if c.Size, err = writeLog(atrest.Open(f, key), in); err != nil {
		return p, err
	}
	end, err := in.end()
	if err != nil {
		return p, err
	}
	if err := f.Sync(); err != nil {
		return p, err
	}
	s.mu.Lock()
	c.Point = o.point(end.Time, k.bytes)
	c.Hold, c.Number, c.Contents = end.Hold, end.Number, end.Contents
	s.mu.Unlock()
	c.Dir = filepath.Join(k.dir, logPrefix+"-"+strconv.FormatInt(end.Time.UnixNano(), 10))
	if err := os.Rename(path, c.Dir); err != nil {
		return p, err
	}
	if err := c.write(); err != nil {
		return p, errors.Join(err, os.Remove(c.Dir))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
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

// replay makes changes to a copy.
func (c changes) replay(ctx context.Context, dir string, key *atrest.Key) error {
	f, err := os.Open(c.Dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return applyTo(ctx, dir, key, bufio.NewReaderSize(io.NewSectionReader(atrest.Open(f, key), 0, c.Size), logBlock))
}
