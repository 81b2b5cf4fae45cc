package mirror

import (
	"bufio"
	"context"
	"errors"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/atrest"
	"drover/internal/blocksum"
	"drover/worker/mirror/cachewatch"
)

// When says whether programs may write while a pass is made.
type When int

// A tree is copied while it runs, and then once more at least while it stands still.
const (
	Running When = iota
	// Still is the first pass since the tree stands still. What it finds is the copy's last word but for what passes of the kind Again add.
	Still
	// Again is a further pass over a tree that has stood still since the one before: only what its times say has changed is looked at.
	Again
)

// Found is what a pass has come to, in bytes of files.
type Found struct {
	Looked  int64 // read and compared
	Sent    int64
	Longest File
	// NoEvents says why the large files of a volume are read whole when they change. Only one pass says so.
	NoEvents error
	// Listening is how much of the pass's time went into preparing events, which no pass over a frozen tree does.
	Listening time.Duration
}

// File is the one that a pass took longest for.
type File struct {
	Volume int
	Path   string
	Took   time.Duration // to read and compare it, and to hand over what differs
}

// Source knows what the copies of some directories have, and brings them up to date. It is used by one goroutine at a time.
type Source struct {
	key     [blocksum.KeySize]byte
	digests *blocksum.Summer
	volumes map[int]*volume
	kept    int // digests
	most    int // digests that it may keep
	first   int // number by which content is kept: no file has such a name by chance
	least   thresholds
}

// NewSource makes a source whose copies are empty.
func NewSource() *Source {
	key := blocksum.NewKey()
	return &Source{
		key: key, digests: blocksum.New(blocksum.Best(), key), volumes: map[int]*volume{}, first: rand.Int(),
		least: usualThresholds,
	}
}

// Close lets go of the files. The source is of no use afterwards.
func (s *Source) Close() {
	for _, v := range s.volumes {
		v.events.close()
		for _, n := range v.names {
			n.content.forget()
		}
	}
}

// Volume is a directory whose files are carried.
type Volume struct {
	Number int
	Dir    *os.File
	Skip   func(path string) bool // says what in it is not carried
	// About is told to who opens the copy.
	About string
	// Key is what the files are encrypted by here, nil if they are plain. What is carried is their content.
	Key *atrest.Key
	// Watched says that the Writers know who writes here through memory, if it is a tmpfs.
	Watched bool
}

// Look says how a pass is made.
type Look struct {
	When When
	Last bool // nothing follows: the copy is open to whom the directory is
	// Since is since when the processes stand still, unless they run. They may have gone on meanwhile, as after a dump that has failed.
	Since   time.Time
	Writers *Writers
	// Lend returns how many bytes of memory further digests may take, of so many that they would need; nil grants all.
	Lend func(need int64) int64
}

// Pass writes to out what makes the copies equal to the directories. After an error the copies are in no known state, and Found says how far it
// has come.
func (s *Source) Pass(ctx context.Context, all []Volume, l Look, out io.Writer) (Found, error) {
	c := newComparer(s.digests, writer{bufio.NewWriterSize(out, 64<<10)})
	err := s.pass(ctx, all, l, c)
	return Found{Looked: c.looked, Sent: c.sent, Longest: c.longest, NoEvents: c.noEvents, Listening: c.listening}, err
}

func (s *Source) pass(ctx context.Context, all []Volume, l Look, c *comparer) error {
	for _, v := range all {
		if err := s.volume(v.Number).pass(ctx, v, l, c); err != nil {
			return err
		}
	}
	if err := c.out.record(record{Do: doEnd}, nil); err != nil {
		return err
	}
	return c.out.Flush()
}

// number returns one by which the copy can keep content that has no other name there.
func (s *Source) number() int {
	s.first = (s.first + 1) & math.MaxInt
	return s.first
}

// volume returns what the copy of that number has.
func (s *Source) volume(number int) *volume {
	v := s.volumes[number]
	if v == nil {
		v = &volume{source: s, names: map[string]*node{}, nodes: map[inode]*node{}, earlier: map[string]*earlier{}}
		s.volumes[number] = v
	}
	return v
}

// volume is what the copy of one directory has.
type volume struct {
	source *Source
	names  map[string]*node
	nodes  map[inode]*node // but directories
	passes int
	open   bool // to whom the directory is
	// earlier are the files that the first pass may begin with.
	earlier map[string]*earlier
	spare   []int // numbers of what the copy may have besides
	events  events

	// Of the pass under way:
	number  int
	dir     *os.File
	key     *atrest.Key
	out     *comparer
	look    Look
	layer   bool            // it is a Layer
	always  bool            // times say nothing here
	places  map[string]int  // names for content that is kept under a number
	stirred map[string]bool // directories of the copy in which something was made or removed
	bare    []*node         // that have lost a name
}

// node is a file, directory, link or whatever has names in the copy.
type node struct {
	id      inode
	kind    uint32
	names   []string // of a directory one
	seen    seen
	young   bool // a later change could bear the times that were seen
	written bool // somebody might have written it without a sign when it was looked at
	unknown bool // its content is not remembered
	content content
	watch   *cachewatch.File // that has seen all since the content was read; nil if none has
	pass    int              // in which it was looked at last
	listed  listed
}

// listed is how a directory was when its names were read.
type listed struct {
	id   inode
	seen seen
	// fresh says that it had been changed so shortly before that a later change could bear the same time.
	fresh bool
}

// seen tells whether something may have changed since it was looked at.
type seen struct {
	mode, uid, gid uint32
	device         uint64
	size           int64
	mtime, ctime   int64
}

// settledAfter is more than the coarsest time stamp that a kernel gives (a jiffy of 10 ms), and more than a direct write takes: the file gets its time
// when the write begins, and what was read until it ends may be old. Buffered writes are waited for: extent takes the file's lock.
const settledAfter = time.Second

func (e *entry) seen() seen {
	st := &e.stat
	return seen{st.Mode, st.Uid, st.Gid, st.Rdev, st.Size, st.Mtim.Nano(), st.Ctim.Nano()}
}

// young says whether an entry was changed so shortly before the writers were listed, or since, that a later change may have left no other sign.
func (v *volume) young(e *entry) bool {
	at := v.look.Writers.at
	if !v.look.Since.IsZero() && v.look.Since.Before(at) {
		at = v.look.Since
	}
	return at.UnixNano()-e.stat.Ctim.Nano() <= int64(settledAfter)
}

// pass brings the copy up to date: first it takes out of the way what is to have another name, then removes what is gone, then makes and changes the
// rest.
func (v *volume) pass(ctx context.Context, what Volume, l Look, out *comparer) (err error) {
	v.key, v.layer = what.Key, what.About == Layer
	v.number, v.dir, v.out, v.look, v.places, v.stirred, v.bare = what.Number, what.Dir, out, l, map[string]int{}, map[string]bool{}, nil
	v.passes++
	if v.always, err = onTmpfs(what.Dir); err != nil {
		return err
	}
	if v.always && what.Watched {
		if v.always = l.Writers.lost; v.always && l.When == Again {
			v.look.When = Still
		}
	}
	if err := v.say(record{Do: doVolume, Volume: what.Number, About: what.About, New: v.passes == 1}); err != nil {
		return err
	}
	if v.look.When == Again && v.sameNames() {
		return v.again(ctx)
	}
	all, err := scan(ctx, what.Dir, what.Skip)
	if err != nil {
		return err
	}
	if l.When == Running && v.key == nil && !what.Watched {
		begun := time.Now()
		v.listen(ctx, all)
		out.listening += time.Since(begun)
	}
	v.borrow(all)
	if err := v.keep(all); err != nil {
		return err
	}
	if err := errors.Join(v.drop(all), v.dropEarlier(all)); err != nil {
		return err
	}
	for i := range all {
		if err := v.entry(ctx, &all[i]); err != nil {
			return &os.PathError{Op: "carry", Path: all[i].path, Err: err}
		}
	}
	for _, n := range v.bare {
		if len(n.names) == 0 {
			v.source.kept -= n.content.size()
			n.content.forget()
			if v.nodes[n.id] == n {
				delete(v.nodes, n.id)
			}
		}
	}
	return nil
}

// growth is how many digests are borrowed for what programs write while the files are read: those of a GiB.
const growth = 1 << 30 / block

// borrow finds out how many digests may be kept once all files have been read.
func (v *volume) borrow(all []entry) {
	need := int64(growth)
	for i := range all {
		if e := &all[i]; e.kind() == unix.S_IFREG {
			need += min((e.stat.Size+block-1)/block, (e.stat.Blocks*512+block-1)/block*(chunk/block)) // holes before data in a chunk count
			if n := v.known(e); n != nil {
				need -= int64(n.content.size())
			}
		}
	}
	const size = int64(len(digest{}))
	bytes := min(max(need, growth)*size, MostMemory)
	if v.look.Lend != nil {
		bytes = v.look.Lend(bytes)
	}
	v.source.most = int(min(int64(v.source.kept)+bytes/size, MostMemory/size))
}

// onTmpfs says whether a directory is on a file system that does not note writes through memory in a file's times.
func onTmpfs(d *os.File) (bool, error) {
	var st unix.Statfs_t
	err := unix.Fstatfs(int(d.Fd()), &st)
	return st.Type == unix.TMPFS_MAGIC, err
}

// known returns what the copy has of an entry's content, nil if it has nothing.
func (v *volume) known(e *entry) *node {
	if n := v.nodes[e.id()]; n != nil && n.kind == e.kind() && len(n.names) > 0 {
		return n
	}
	return nil
}

// keep has the copy keep what has got a name that it does not have there.
func (v *volume) keep(all []entry) error {
	for i := range all {
		e := &all[i]
		n := v.known(e)
		if e.kind() == unix.S_IFDIR || n == nil || v.names[e.path] == n {
			continue
		}
		if _, err := v.keepOne(n, e.path); err != nil {
			return err
		}
	}
	return nil
}

// keepOne has the copy keep a node that is to have a further name.
func (v *volume) keepOne(n *node, name string) (number int, err error) {
	number = v.source.number()
	v.places[name], v.stirred["."] = number, true
	return number, v.say(record{Do: doKeep, Path: n.names[0], Number: number})
}

// drop removes the names that are gone.
func (v *volume) drop(all []entry) error {
	there := make(map[string]bool, len(all))
	for i := range all {
		there[all[i].path] = true
	}
	gone := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(v.names)) { // a directory comes before what is in it
		if there[name] {
			continue
		}
		v.forget(name)
		if gone[name] = true; gone[path.Dir(name)] {
			continue // it went with the directory
		}
		v.stirred[path.Dir(name)] = true
		if err := v.say(record{Do: doDrop, Path: name}); err != nil {
			return err
		}
	}
	return nil
}

// forget notes that a name is gone from the copy.
func (v *volume) forget(name string) {
	n := v.names[name]
	if n == nil {
		return
	}
	delete(v.names, name)
	n.names = slices.DeleteFunc(n.names, func(other string) bool { return other == name })
	if n.kind != unix.S_IFDIR {
		v.bare = append(v.bare, n)
	}
}

// name notes that something has a name in the copy.
func (v *volume) name(n *node, name string) {
	v.forget(name)
	v.names[name] = n
	n.names = append(n.names, name)
	v.stirred[path.Dir(name)] = true
}
