package mirror

import (
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/crypto/atrest"
)

// Inventory says what an encrypted directory must have: its names, links, attributes and sizes, and the sums of its
// files. It is updated from what Apply writes, never from a later scan of the disk, so damage cannot enter it. It needs
// about 250 bytes a name. Several goroutines may read it, or one change it.
type Inventory struct {
	items map[uint64]*item // by their numbers
	last  uint64           // the highest number so far
	// Since the last call of Changes:
	journal  []byte // the names that have come and gone
	touched  map[*item]struct{}
	resummed map[Piece]struct{}
}

// topItem is the number of the directory itself.
const topItem = 1

// item is a file, directory, link or node. Copies that were made by the same passes number them alike.
type item struct {
	number  uint64
	kind    uint32
	names   []name           // a directory has one, the top none
	in      map[string]*item // of a directory
	leads   string           // a link's target or a node's device
	attrSum [16]byte         // digest of the owner, the mode and the extended attributes
	dated   bool             // mtime is valid: the item has not changed since its attributes were set
	mtime   int64            // in seconds: some file systems keep no more
	size    int64
	sums    atrest.Sums
}

// name is an entry of a directory.
type name struct {
	dir  *item
	base string
}

func (n name) path() string {
	if len(n.dir.names) == 0 {
		return n.base
	}
	return n.dir.path() + "/" + n.base
}

func (it *item) path() string {
	if len(it.names) == 0 {
		return "."
	}
	return it.names[0].path()
}

// NewInventory returns the inventory of an empty directory.
func NewInventory() *Inventory {
	top := &item{number: topItem, kind: unix.S_IFDIR, in: map[string]*item{}}
	return &Inventory{items: map[uint64]*item{topItem: top}, last: topItem, touched: map[*item]struct{}{}, resummed: map[Piece]struct{}{}}
}

// below returns the item at a clean path in a directory, nil if there is none.
func (it *item) below(at string) *item {
	for base := range strings.SplitSeq(at, "/") {
		if base != "." && it != nil {
			it = it.in[base]
		}
	}
	return it
}

// add makes an item that has no name yet.
func (v *Inventory) add(number uint64, kind uint32) *item {
	it := &item{number: number, kind: kind}
	if kind == unix.S_IFDIR {
		it.in = map[string]*item{}
	}
	v.items[number], v.last = it, max(v.last, number)
	return it
}

// link gives a name to an item, in place of what had it. A nil item only removes the name.
func (v *Inventory) link(n name, it *item) {
	v.journal = appendName(v.journal, n, it)
	v.undate(n.dir)
	v.rename(n, it)
}

// rename is link without the journal.
func (v *Inventory) rename(n name, it *item) {
	old := n.dir.in[n.base]
	if old == it {
		return
	}
	if delete(n.dir.in, n.base); old != nil {
		old.names = slices.DeleteFunc(old.names, func(other name) bool { return other == n })
	}
	if old != nil && len(old.names) == 0 {
		for base := range old.in {
			v.rename(name{old, base}, nil)
		}
		delete(v.items, old.number)
		delete(v.touched, old)
	}
	if it != nil {
		n.dir.in[n.base], it.names = it, append(it.names, n)
	}
}

// create notes a new name, with the attributes that it has at s.
func (v *Inventory) create(n name, s spot) (*item, error) {
	now, _, err := inspectItem(s)
	if err != nil {
		return nil, err
	}
	it := v.add(v.last+1, now.kind)
	it.leads, it.attrSum = now.leads, now.attrSum
	v.link(n, it)
	v.touched[it] = struct{}{}
	return it, nil
}

// undate marks an item's recorded mtime as no longer valid. v may be nil.
func (v *Inventory) undate(it *item) {
	if v != nil && it.dated {
		it.dated, v.touched[it] = false, struct{}{}
	}
}

// inspectItem describes the file at a spot as an item, without its names and sums.
func inspectItem(s spot) (it item, id inode, err error) {
	var st unix.Stat_t
	if err := unix.Fstatat(s.dir, s.name, &st, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return it, id, err
	}
	a, err := attributesOf(s, &st)
	if err != nil {
		return it, id, err
	}
	b := appendNumbers(nil, uint64(st.Mode), uint64(st.Uid), uint64(st.Gid))
	for _, name := range slices.Sorted(maps.Keys(a.Extended)) {
		if !IsHostsLabel(name) {
			b = appendText(appendText(b, name), string(a.Extended[name]))
		}
	}
	sum := sha256.Sum256(b)
	it = item{kind: st.Mode & unix.S_IFMT, leads: a.Link, attrSum: [16]byte(sum[:]), mtime: st.Mtim.Sec}
	switch it.kind {
	case unix.S_IFREG:
		if it.size = atrest.SizeOf(st.Size); !atrest.IsSize(st.Size) {
			it.size = -1
		}
	case unix.S_IFCHR, unix.S_IFBLK:
		it.leads = strconv.FormatUint(a.Device, 10)
	}
	return it, inode{st.Dev, st.Ino}, nil
}

func appendNumbers(b []byte, all ...uint64) []byte {
	for _, n := range all {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

func appendText(b []byte, text string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

// unlisted returns the Damage for a name that exists in the copy although the Inventory does not list it.
func unlisted(path string) error { return atrest.Damage{What: path + " does not belong to it"} }

// noteVolume finds the open volume in its Inventory, and notes the directories that were made for it.
func (a *applier) noteVolume() error {
	v := a.top.Inventory
	if v == nil {
		return nil
	}
	a.listedTop = v.items[topItem]
	all := strings.Split(a.top.At, "/")
	for i, base := range all {
		next := a.listedTop.below(base)
		if next == nil {
			var err error
			up := spot{int(a.top.Dir.Fd()), "." + strings.Repeat("/..", len(all)-1-i)}
			if next, err = v.create(name{a.listedTop, base}, up); err != nil {
				return err
			}
		}
		a.listedTop = next
	}
	return nil
}

// listed looks up a path of the open volume in its Inventory. It returns the path's name there, and the item with that
// name or nil.
func (a *applier) listed(at string) (name, *item, error) {
	dir := a.listedTop.below(path.Dir(at))
	if dir == nil || dir.kind != unix.S_IFDIR {
		return name{}, nil, unlisted(path.Dir(at))
	}
	return name{dir, path.Base(at)}, dir.below(path.Base(at)), nil
}

// noteFile makes the Inventory follow the changes of the file that was just opened.
func (a *applier) noteFile(s spot, r record) error {
	v := a.top.Inventory
	if v == nil {
		return nil
	}
	n, it, err := a.listed(r.Path)
	if err == nil && r.New {
		it, err = v.create(n, s)
	}
	if err != nil {
		return err
	}
	if it == nil || it.kind != unix.S_IFREG {
		return unlisted(r.Path)
	}
	if a.listedFile = it; it.size != r.Size {
		it.size, it.dated, v.touched[it] = r.Size, false, struct{}{}
	}
	a.file.Track(func(segment int64, by atrest.Sum) {
		v.undate(it)
		it.sums.Set(segment, it.sums.Of(segment).Plus(by))
		v.resummed[Piece{it.number, segment}] = struct{}{}
	})
	return nil
}

// note makes the Inventory follow a record that was carried out.
func (a *applier) note(s spot, r record) error {
	v := a.top.Inventory
	if v == nil || r.Do == doFile {
		return nil
	}
	n, it, err := a.listed(r.Path)
	if err != nil {
		return err
	}
	kept := name{a.listedTop, keptName(r.Number)}
	switch {
	case r.Do == doDrop:
		v.link(n, nil)
	case r.Do == doDir && it != nil && it.kind == unix.S_IFDIR:
	case r.Do == doDir:
		_, err = v.create(n, s)
	case r.Do == doPlace && kept.dir.in[kept.base] != nil:
		v.link(n, kept.dir.in[kept.base])
		v.link(kept, nil)
	case r.Do == doKeep && it != nil && it.kind != unix.S_IFDIR:
		v.link(kept, it)
	case r.Do == doSetAttributes && r.New:
		if it, err = v.create(n, s); err == nil {
			err = v.noteAttributes(it, s)
		}
	case r.Do == doSetAttributes && it != nil:
		err = v.noteAttributes(it, s)
	default:
		err = unlisted(r.Path)
	}
	return err
}

// noteAttributes notes the attributes that were just set, as the file system has taken them.
func (v *Inventory) noteAttributes(it *item, s spot) error {
	now, _, err := inspectItem(s)
	it.attrSum, it.mtime, it.dated, v.touched[it] = now.attrSum, now.mtime, true, struct{}{}
	return err
}
