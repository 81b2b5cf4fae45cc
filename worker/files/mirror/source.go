package mirror

import (
	"bufio"
	"context"
	"errors"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/crypto/atrest"
	"drover/internal/crypto/blocksum"
	"drover/worker/files/mirror/cachewatch"
)

// When says whether programs may write while a pass is made.
type When int

// A tree is copied while it runs, and at least once more while it is frozen.
const (
	Running When = iota
	// Still is the first pass after the freeze. Its result is final, except for what Again passes add.
	Still
	// Again is a later pass in the same freeze. It examines only entries whose times have changed.
	Again
)

// Found is the result of a pass. Sizes are in bytes.
type Found struct {
	Looked  int64 // read and compared
	Sent    int64
	Names   int // how many names were examined; a directory counts twice
	Longest File
	// NoEvents is why a volume's large files are read whole when they change. It is reported only once.
	NoEvents error
	// Scanned is why every pass must scan a large volume in full. It is reported only once.
	Scanned error
	// Listening is how much of the pass's time went into preparing events, which no pass over a frozen tree does.
	Listening time.Duration
}

// File identifies the slowest file of a pass.
type File struct {
	Volume int
	Path   string
	Took   time.Duration // to read and compare it, and to hand over what differs
}

// Source knows what the copies of some directories have, and brings them up to date. It is used by one goroutine at a
// time.
type Source struct {
	key     [blocksum.KeySize]byte
	digests *blocksum.Summer
	volumes map[int]*volume
	kept    int // how many digests are kept
	most    int // how many digests may be kept
	first   int // the last temporary name's number; random, to avoid real names
	least   thresholds

	// Kept from the previous pass:
	writers *Writers
	out     *bufio.Writer
	buffers []piece
}

// NewSource makes a source whose copies are empty.
func NewSource() *Source {
	key := blocksum.NewKey()
	return &Source{
		key: key, digests: blocksum.New(blocksum.Common(), key), volumes: map[int]*volume{}, first: rand.Int(),
		least: usualThresholds,
	}
}

// Close releases all files and watches. The source cannot be used afterwards.
func (s *Source) Close() {
	for _, v := range s.volumes {
		v.events.close()
		v.follower.close()
		v.follower = nil
		for _, n := range v.names {
			n.content.forget()
		}
	}
}

// Volume is a directory whose files are carried.
type Volume struct {
	Number int
	Dir    *os.File
	Skip   func(path string) bool // selects the paths that are not copied
	// Picked says that Skip may differ from pass to pass. Neither times nor events show that, so each pass lists all names.
	Picked bool
	// Unchanged, if it is not nil, reports whether a directory and all below it are as in the last pass, also as far as Skip
	// goes. A pass does not enter such a one.
	Unchanged func(dir string) bool
	// Touched, if it is not nil, is called by Apply with each path that it changes.
	Touched func(path string)
	// About is passed to Apply's open function.
	About string
	// Key is the key of the local files, or nil if they are not encrypted. The stream carries plain content.
	Key *atrest.Key
	// Hollow lets Unpack give large files only their size, unless they are programs or libraries.
	Hollow bool
	// Watched is true for a tmpfs whose mapped writes Writers tracks through a Watch.
	Watched bool
	// Inventory, if it is not nil, learns what Apply changes in an encrypted copy. At is the volume's path in it.
	Inventory *Inventory
	At        string
}

// PassOptions holds the options of a pass.
type PassOptions struct {
	When When
	Last bool // the final pass, which gives the copy's root its real permissions
	// Since is when the processes were frozen, if they were. They may have resumed since, for example after a failed
	// dump.
	Since   time.Time
	Writers *Writers
	// Lend grants up to need bytes of memory for more digests. nil grants everything.
	Lend func(need int64) int64
}

// Pass writes to out the changes that bring the copies up to date. After an error their state is undefined, and Found
// shows how far it got.
func (s *Source) Pass(ctx context.Context, all []Volume, l PassOptions, out io.Writer) (Found, error) {
	if l.When == Again && s.writers != nil {
		l.Writers.inherit(s.writers)
	}
	s.writers = l.Writers
	c := s.newComparer(out)
	err := s.pass(ctx, all, l, c)
	if l.Last { // the next restore point may be far off
		clear(s.buffers)
	}
	return Found{
		Looked: c.compared, Sent: c.sent, Names: c.names, Longest: c.longest,
		NoEvents: c.noEvents, Scanned: c.scanned, Listening: c.listening,
	}, err
}

func (s *Source) pass(ctx context.Context, all []Volume, l PassOptions, c *comparer) error {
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

// number returns the number for a new temporary name in the copy.
func (s *Source) number() int {
	s.first = (s.first + 1) & math.MaxInt
	return s.first
}

// volume returns the state of the copy of the volume with that number, and creates it on first use.
func (s *Source) volume(number int) *volume {
	v := s.volumes[number]
	if v == nil {
		v = &volume{
			source: s, names: map[string]*node{}, nodes: map[inode]*node{}, dirs: map[inode][]*node{},
			earlier: map[string]*earlier{},
		}
		s.volumes[number] = v
	}
	return v
}

// volume is the source's record of what the copy of one directory contains.
type volume struct {
	source *Source
	names  map[string]*node
	nodes  map[inode]*node   // except directories
	dirs   map[inode][]*node // several if it was renamed during a pass
	passes int
	open   bool // the copy's root has its real permissions
	// earlier holds the target's earlier versions of files, by path. The first pass sends only the differences from
	// them.
	earlier map[string]*earlier
	spare   []int // numbers of temporary names that a failed Ask may have left in the copy
	events  events
	// follower is nil until the volume has enough entries to be worth following by events. scanned says that events are
	// unavailable or unreliable, so that every pass scans the volume.
	follower *follower
	scanned  bool
	devices  []uint64 // of its files, if it has Volume.Unchanged

	// Of the pass under way:
	number  int
	dir     *os.File
	key     *atrest.Key
	out     *comparer
	opts    PassOptions
	layer   bool             // it is a Layer
	always  bool             // timestamps are unreliable here
	places  map[string]place // files that have a temporary name in the copy, by the path that they are to get
	stirred map[string]bool  // directories of the copy in which something was made or removed
	bare    []*node          // nodes that have lost a name
}

// place is a node that has a temporary name in the copy, with the number of that name.
type place struct {
	node   *node
	number int
}

// node is a file of any type in the copy, with all its names.
type node struct {
	id      inode
	kind    uint32
	names   []string // a directory has one
	statKey statKey
	young   bool // it changed so recently that another change could leave the same timestamps
	written bool // when it was examined, a process could write it without changing its timestamps
	unknown bool // its digests were dropped for lack of memory
	content content
	watch   *cachewatch.File // the watch that has covered the file since its content was read, or nil
	pass    int              // the last pass that examined it
	link    string           // where a symbolic link leads
	listed  *listed          // nil but for a directory
}

func newDirectory() *node {
	return &node{kind: unix.S_IFDIR, listed: &listed{paths: map[string]struct{}{}}}
}

// listed is the state of a directory at the time when its names were read.
type listed struct {
	id      inode
	statKey statKey
	// fresh says that the directory had changed so recently that another change could leave the same ctime.
	fresh bool
	watch int32               // as entry.watch
	paths map[string]struct{} // the paths of the directory's entries in the copy
}

// statKey tells whether something may have changed since it was looked at.
type statKey struct {
	mode, uid, gid uint32
	device         uint64
	size           int64
	mtime, ctime   int64
}

// settledAfter exceeds both the coarsest kernel timestamp (a 10 ms jiffy) and the duration of a direct write, which
// sets the time at its start and may change data until its end. Buffered writes need no margin, because extent takes
// the file's lock.
const settledAfter = time.Second

func (e *entry) statKey() statKey {
	st := &e.stat
	return statKey{st.Mode, st.Uid, st.Gid, st.Rdev, st.Size, st.Mtim.Nano(), st.Ctim.Nano()}
}

// young reports whether an entry's ctime is so close to, or after, the listing of writers that a later change might go
// unnoticed.
func (v *volume) young(e *entry) bool {
	at := v.opts.Writers.at
	if !v.opts.Since.IsZero() && v.opts.Since.Before(at) {
		at = v.opts.Since
	}
	return at.UnixNano()-e.stat.Ctim.Nano() <= int64(settledAfter)
}

// pass updates the copy. It first links renamed files to temporary names, then removes what is gone, and then creates
// and changes the rest.
func (v *volume) pass(ctx context.Context, what Volume, l PassOptions, out *comparer) (err error) {
	v.key, v.layer = what.Key, what.About == Layer
	v.number, v.dir, v.out, v.opts, v.places, v.stirred, v.bare = what.Number, what.Dir, out, l, map[string]place{}, map[string]bool{}, nil
	v.passes++
	if v.always, err = onTmpfs(what.Dir); err != nil {
		return err
	}
	if v.always && what.Watched {
		if v.always = l.Writers.lost; v.always && l.When == Again {
			v.opts.When = Still
		}
	}
	if err := v.say(record{Do: doVolume, Volume: what.Number, About: what.About, New: v.passes == 1}); err != nil {
		return err
	}
	if v.opts.When == Again && !what.Picked && !v.following() && v.sameNames() {
		return v.again(ctx)
	}
	all, gone, err := v.survey(ctx, what)
	if err != nil {
		return err
	}
	if l.When == Running && v.key == nil && !what.Watched {
		begun := time.Now()
		v.listen(ctx, all)
		out.listening += time.Since(begun)
	}
	out.names += len(all)
	v.reserveMemory(all)
	v.disown(all)
	if err := v.keep(all); err != nil {
		return err
	}
	if err := errors.Join(v.drop(gone), v.dropEarlier(all)); err != nil {
		return err
	}
	for i := range all {
		if err := v.entry(ctx, &all[i]); err != nil {
			return &os.PathError{Op: "carry", Path: all[i].path, Err: err}
		}
	}
	v.sweep()
	if v.following() {
		v.followUp(all)
	}
	return nil
}

// sweep forgets the nodes that have lost their last name.
func (v *volume) sweep() {
	for _, n := range v.bare {
		if len(n.names) == 0 {
			v.source.kept -= n.content.size()
			n.content.forget()
			if v.nodes[n.id] == n {
				delete(v.nodes, n.id)
			}
		}
	}
}

// growth is the number of digests for which memory is reserved in case programs write while the files are read: enough
// for one GiB.
const growth = 1 << 30 / block

// reserveMemory finds out how many digests may be kept once all files have been read.
func (v *volume) reserveMemory(all []entry) {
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
	if v.opts.Lend != nil {
		bytes = v.opts.Lend(bytes)
	}
	v.source.most = int(min(int64(v.source.kept)+bytes/size, MostMemory/size))
}

// onTmpfs reports whether a directory is on a file system that does not note writes through memory in a file's times.
func onTmpfs(d *os.File) (bool, error) {
	var st unix.Statfs_t
	err := unix.Fstatfs(int(d.Fd()), &st)
	return st.Type == unix.TMPFS_MAGIC, err
}

// known returns the copy's node for an entry's inode, or nil if the copy has none.
func (v *volume) known(e *entry) *node {
	if n := v.nodes[e.id()]; n != nil && n.kind == e.kind() && len(n.names) > 0 {
		return n
	}
	return nil
}

// disown finds symbolic links and device nodes that have got the inode number of a removed one. The copy cannot change
// those in place, so they count as new.
func (v *volume) disown(all []entry) {
	for i := range all {
		e := &all[i]
		if e.kind() == unix.S_IFREG || e.kind() == unix.S_IFDIR {
			continue
		}
		n := v.known(e)
		if n == nil || n.statKey == e.statKey() && !n.young {
			continue
		}
		if a, err := v.attributes(e); err == nil && !n.madeAs(a) {
			delete(v.nodes, n.id)
		}
	}
}

// madeAs reports whether the copy's link or device node leads where these attributes say.
func (n *node) madeAs(a *Attributes) bool { return n.link == a.Link && n.statKey.device == a.Device }

// keep links each file that has gained a name to a temporary name in the copy.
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

// keepOne links a node to a temporary name, from which it will be renamed to name.
func (v *volume) keepOne(n *node, name string) (number int, err error) {
	number = v.source.number()
	v.places[name], v.stirred["."] = place{n, number}, true
	return number, v.say(record{Do: doKeep, Path: n.names[0], Number: number})
}

// drop removes the names that are gone.
func (v *volume) drop(names []string) error {
	slices.Sort(names) // a directory comes before what is in it
	gone := map[string]bool{}
	for _, name := range names {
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
	if dir := v.names[path.Dir(name)]; dir != nil && dir.kind == unix.S_IFDIR {
		delete(dir.listed.paths, name)
	}
	if n.kind == unix.S_IFDIR {
		v.unlist(n)
	} else {
		v.bare = append(v.bare, n)
	}
}

// name notes that something has a name in the copy.
func (v *volume) name(n *node, name string) {
	v.forget(name)
	v.names[name] = n
	v.names[path.Dir(name)].listed.paths[name] = struct{}{}
	n.names = append(n.names, name)
	v.stirred[path.Dir(name)] = true
}
