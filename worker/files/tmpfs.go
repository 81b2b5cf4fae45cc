package files

import (
	"encoding/json"
	"os"
	"slices"
	"strconv"

	"drover/worker/files/mirror"
)

// TmpfsKey returns CRIU's external key for tmpfs n.
func TmpfsKey(n int) string { return "drover-tmpfs-" + strconv.Itoa(n) }

// about describes a tmpfs to the target.
type about struct {
	TmpfsKind
	Last bool `json:"last,omitempty"` // this is the final pass
}

// inMemory lists the tmpfs mounts that move with a tree.
type inMemory struct {
	watch *mirror.Watch // nil if files cannot be watched
	all   []carriedTmpfs
}

// carriedTmpfs is a tmpfs mount whose files move with the tree. Its index in the list is its number.
type carriedTmpfs struct {
	TmpfsMount
	dir     *os.File // nil once it is unmounted
	watched bool
}

// meet updates the list to the current mounts, takes ownership of their directories, and reports whether it changed.
func (m *inMemory) meet(here []OpenedTmpfs) (changed bool) {
	for i := range m.all {
		c := &m.all[i]
		if c.dir != nil && !slices.ContainsFunc(here, func(o OpenedTmpfs) bool { return o.TmpfsMount == c.TmpfsMount }) {
			c.dir.Close()
			c.dir, changed = nil, true
		}
	}
	for _, now := range here {
		known := slices.ContainsFunc(m.all, func(c carriedTmpfs) bool { return c.dir != nil && c.TmpfsMount == now.TmpfsMount })
		if known || len(m.all) == MaxTmpfs {
			now.Dir.Close()
			continue
		}
		watched := m.watch != nil && m.watch.Over(now.Dir) == nil
		m.all, changed = append(m.all, carriedTmpfs{now.TmpfsMount, now.Dir, watched}), true
	}
	return changed
}

// watched returns the watch over the tmpfs mounts, nil if there is none.
func (m *inMemory) watched() *mirror.Watch {
	if m == nil {
		return nil
	}
	return m.watch
}

// close closes the watch and the directories. m may be nil.
func (m *inMemory) close() {
	if m == nil {
		return
	}
	m.watch.Close()
	for _, c := range m.all {
		c.dir.Close()
	}
}

// Tmpfs describes a tmpfs whose files are sent. A restore point's manifest lists them.
type Tmpfs struct {
	Number int `json:"number"`
	TmpfsKind
	Inside string `json:"-"`
}

// list describes the mounts. m may be nil.
func (m *inMemory) list() (all []Tmpfs) {
	if m == nil {
		return nil
	}
	for n, c := range m.all {
		if c.dir != nil {
			all = append(all, Tmpfs{n, c.TmpfsKind, c.Inside})
		}
	}
	return all
}

// volumes opens the mounts as volumes. The caller closes them, even after an error.
func (m *inMemory) volumes(last bool) (all []mirror.Volume, err error) {
	if m == nil {
		return nil, nil
	}
	for n, c := range m.all {
		if c.dir == nil {
			continue
		}
		dir, err := Duplicate(c.dir)
		if err != nil {
			return all, err
		}
		says, err := json.Marshal(about{c.TmpfsKind, last})
		all = append(all, mirror.Volume{
			Number: firstTmpfs - n, Dir: dir, Skip: Nothing, About: string(says), Watched: c.watched,
		})
		if err != nil {
			return all, err
		}
	}
	return all, nil
}
