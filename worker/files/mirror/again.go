package mirror

import (
	"context"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// list records a directory's state at the time when it was listed.
func (v *volume) list(e *entry) {
	if n := v.names[e.path]; n != nil && !e.after {
		if n.listed.id != e.id() {
			v.unlist(n)
			v.dirs[e.id()] = append(v.dirs[e.id()], n)
		}
		*n.listed = listed{e.id(), e.statKey(), e.at.UnixNano()-e.stat.Ctim.Nano() <= int64(coarsest), e.watch, n.listed.paths}
	}
}

// unlist notes that a directory of the copy no longer stands for the inode that was listed.
func (v *volume) unlist(n *node) {
	id := n.listed.id
	if v.dirs[id] = slices.DeleteFunc(v.dirs[id], func(other *node) bool { return other == n }); len(v.dirs[id]) == 0 {
		delete(v.dirs, id)
	}
}

// coarsest is more than the coarsest time stamp that a kernel gives.
const coarsest = 20 * time.Millisecond

// sameNames reports whether no directory has changed since the previous pass, so that the volume certainly has the same
// names.
func (v *volume) sameNames() bool {
	for path, n := range v.names {
		if n.kind != unix.S_IFDIR {
			continue
		}
		e := entry{path: path}
		if err := unix.Fstatat(int(v.dir.Fd()), path, &e.stat, unix.AT_SYMLINK_NOFOLLOW); err != nil {
			return false
		}
		if n.listed.fresh || n.listed.id != e.id() || n.listed.statKey != e.statKey() {
			return false
		}
	}
	return v.names["."] != nil
}

// again checks the few files that can still change in a frozen tree. In the last pass it also gives the copy's root its
// final attributes.
func (v *volume) again(ctx context.Context) error {
	if len(v.opts.Writers.late) > 0 {
		for _, n := range v.nodes {
			if !v.opts.Writers.late[n.id.number] || len(n.names) == 0 {
				continue
			}
			e := entry{path: n.names[0]}
			if err := e.restat(v.dir); err != nil {
				return &os.PathError{Op: "look at", Path: e.path, Err: err}
			}
			if err := v.leaf(ctx, &e); err != nil {
				return &os.PathError{Op: "carry", Path: e.path, Err: err}
			}
		}
	}
	e := entry{path: ".", after: true}
	if err := unix.Fstat(int(v.dir.Fd()), &e.stat); err != nil {
		return err
	}
	return v.top(&e)
}
