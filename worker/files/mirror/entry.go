package mirror

import (
	"context"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/crypto/atrest"
)

// entry updates the copy for one scanned entry.
func (v *volume) entry(ctx context.Context, e *entry) error {
	switch {
	case e.kind() != unix.S_IFDIR:
		return v.leaf(ctx, e)
	case e.path == ".":
		if err := v.top(e); err != nil {
			return err
		}
		v.list(e)
		return nil
	case e.after:
		return v.directory(e)
	}
	defer v.list(e)
	n := v.names[e.path]
	if n == nil || n.kind != unix.S_IFDIR {
		v.name(newDirectory(), e.path)
		return v.say(record{Do: doDir, Path: e.path})
	}
	if n.statKey != e.statKey() {
		return v.shut(e.path)
	}
	return nil
}

// shut makes a directory of the copy private until its content is complete and its attributes are set. Its new owner,
// mode or ACL may exclude users who could enter it before.
func (v *volume) shut(path string) error {
	return v.say(record{Do: doSetAttributes, Path: path, Attributes: &Attributes{Mode: unix.S_IFDIR | 0o700}})
}

func (v *volume) say(r record) error {
	if v.layer && r.Do == doSetAttributes {
		if err := v.addMarks(r); err != nil {
			return err
		}
	}
	return v.out.out.record(r, nil)
}

// top handles the volume's root directory. It keeps the copy's root private until the end of the last pass, and then
// gives it its real attributes.
func (v *volume) top(e *entry) error {
	n := v.names["."]
	if n == nil {
		n = newDirectory()
		n.names = []string{"."}
		v.names["."], v.open = n, true
	}
	switch {
	case e.after && v.opts.Last:
		n.statKey, v.open = statKey{}, true
		return v.directory(e)
	case !v.open:
		return nil
	}
	v.open = false
	return v.shut(".")
}

// directory sets a directory's attributes after all its entries are written, so that its times stay.
func (v *volume) directory(e *entry) error {
	n, now := v.names[e.path], e.statKey()
	if n.statKey == now && !v.stirred[e.path] && (v.opts.When == Again || !n.young) {
		return nil
	}
	n.statKey = statKey{} // if the directory is missing right now, the next pass sets its attributes
	a, err := v.attributes(e)
	if err != nil {
		return vanished(err)
	}
	n.statKey, n.young = now, v.young(e)
	return v.say(record{Do: doSetAttributes, Path: e.path, Attributes: a})
}

// attributes reads an entry's attributes. It fails with ENOENT if the running tree has replaced the entry.
func (v *volume) attributes(e *entry) (*Attributes, error) {
	s, err := inParent(v.dir, e.path, 0)
	if err != nil {
		return nil, err
	}
	defer s.close()
	a, err := attributesOf(s, &e.stat)
	if err == nil && v.opts.When == Running {
		var now entry
		if unix.Fstatat(s.dir, s.name, &now.stat, unix.AT_SYMLINK_NOFOLLOW) != nil || now.id() != e.id() {
			return nil, unix.ENOENT
		}
	}
	return a, err
}

// leaf updates the copy for an entry that is not a directory.
func (v *volume) leaf(ctx context.Context, e *entry) error {
	n := v.nodes[e.id()]
	if n != nil && n.kind != e.kind() { // the inode number was reused
		n = nil
	}
	kept := v.places[e.path]
	if kept.node != nil && kept.node != n { // the scan found two files with this inode number
		if err := v.dropSpare(kept.number); err != nil {
			return err
		}
	}
	if n == nil {
		return v.fresh(ctx, e)
	}
	if err := v.dropOne(e.path); err != nil {
		return err
	}
	number := kept.number
	switch {
	case kept.node == n:
	case v.names[e.path] == n:
		number = 0
	default: // the file was sent under another name earlier in this pass
		var err error
		if number, err = v.keepOne(n, e.path); err != nil {
			return err
		}
	}
	if number > 0 {
		v.name(n, e.path)
		if err := v.say(record{Do: doPlace, Path: e.path, Number: number}); err != nil {
			return err
		}
	}
	if n.pass == v.passes || !v.mayHaveChanged(e, n) {
		return nil
	}
	return v.changed(ctx, e, n, false)
}

// fresh sends a new entry, as a difference from its earlier version if there is one.
func (v *volume) fresh(ctx context.Context, e *entry) error {
	had, err := v.adopt(e)
	switch {
	case err != nil:
		return err
	case had != nil:
		return v.changed(ctx, e, had, false)
	}
	return v.changed(ctx, e, &node{id: e.id(), kind: e.kind()}, true)
}

// mayHaveChanged reports whether a node must be looked at.
func (v *volume) mayHaveChanged(e *entry, n *node) bool {
	if n.statKey != e.statKey() {
		return true
	}
	switch writers := v.opts.Writers; {
	case n.kind != unix.S_IFREG:
		return n.young && v.opts.When != Again
	case v.opts.When == Again:
		return writers.late[e.stat.Ino]
	default:
		return n.young || n.written || v.always || writers.files[e.stat.Ino] || writers.late[e.stat.Ino]
	}
}

// changed sends an entry that is new (fresh is set) or may have changed.
func (v *volume) changed(ctx context.Context, e *entry, n *node, fresh bool) error {
	if n.kind == unix.S_IFREG {
		return v.file(ctx, e, n, fresh)
	}
	a, err := v.attributes(e)
	if err != nil {
		return vanished(err)
	}
	if !fresh && !n.madeAs(a) {
		return nil // it was replaced just now, which the next pass finds
	}
	n.link = a.Link
	v.met(e, n, fresh)
	return v.say(record{Do: doSetAttributes, Path: e.path, New: fresh, Attributes: a})
}

// met records that the copy's node now matches the entry as it was examined.
func (v *volume) met(e *entry, n *node, fresh bool) {
	if fresh {
		v.nodes[n.id] = n
		v.name(n, e.path)
	}
	n.statKey, n.young, n.pass = e.statKey(), v.young(e), v.passes
}

// file carries the blocks of a file that the copy does not have.
func (v *volume) file(ctx context.Context, e *entry, n *node, fresh bool) error {
	opened, err := reopen(v.dir, e, v.opts.Writers.opener)
	f := opened.File
	if f == nil || err != nil {
		n.written = true // the reason to read it may be an event, which does not come again
		return err       // another file has the name by now, which the next pass finds
	}
	defer f.Close()
	if v.following() || v.events.files[n.id] != nil { // a write must have ended before its events are taken
		if err := statAfterWrites(opened, &e.stat); err != nil {
			return err
		}
	}
	in := atrest.Open(f, v.key)
	if !in.Plain() {
		e.stat.Size = atrest.SizeOf(e.stat.Size)
	}
	was, young, changes := n.statKey, n.young, v.out.changes
	v.met(e, n, fresh)
	n.written = v.opts.Writers.files[e.stat.Ino]
	if err := v.say(record{Do: doFile, Path: e.path, New: fresh, Size: e.stat.Size}); err != nil {
		return err
	}
	if n.unknown {
		if err := v.say(record{Do: doHole, Size: e.stat.Size}); err != nil {
			return err
		}
	}
	v.source.kept -= n.content.size()
	n.content.cut(e.stat.Size)
	v.out.budget = v.source.most - v.source.kept - n.content.size()
	v.out.again, v.out.sharedFD = v.opts.When == Running && (n.young || n.written || v.always), opened.Shared
	begun := time.Now()
	holes, err := v.out.file(ctx, in, e.stat.Size, v.toRead(f, e.stat.Size, n), &n.content)
	if n.watch != nil {
		n.watch.Skipped(holes)
	}
	if took := time.Since(begun); took > v.out.longest.Took {
		v.out.longest = File{v.number, e.path, took}
	}
	if err != nil {
		return err
	}
	if n.unknown = v.out.budget < 0; n.unknown {
		n.content.forget()
	}
	v.source.kept += n.content.size()
	if !fresh && !young && was == n.statKey && v.out.changes == changes {
		return nil
	}
	a, err := attributesOfOpen(f, &e.stat)
	if err != nil {
		return err
	}
	return v.say(record{Do: doSetAttributes, Path: e.path, Attributes: a})
}
