// Package repository stores snapshots of a directory by content: encrypted, compressed, and each 4 KiB block once. It
// holds the older restore points of a workload on a host, and its off-site points.
//
// Below a directory for each key, a repository has these objects:
//
//	points/NAME        a snapshot: a readable header, and the entries with the place of each block (snapshot.go)
//	packs/ID-SHA256    blocks, and an index of their keyed sums (pack.go)
//	damaged/ID-SHA256  says that this pack is damaged, so that no new snapshot relies on it
//	damaged/NAME       says that this snapshot is damaged
//
// A mark that is not empty says that the store does not hand the object out (probe.go).
//
// No object is changed in place. Packs are written before the snapshot that uses them and deleted after it, so every
// interruption leaves whole snapshots, and the next save uses the packs that have arrived. A block keeps its pack's ID
// and its number for life. Pruning writes a pack anew under the same ID, without the blocks that nobody uses.
//
// A block that has changed little is stored as a patch (patch.go).
//
// Listing, checking, moving and removing need no key. Start with Repository, then save.go and read.go.
package repository

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"drover/internal/errs"
)

const (
	pointsDir  = "points"
	packsDir   = "packs"
	damagedDir = "damaged"
)

// ErrDamaged means that stored data is missing or not what was written.
var ErrDamaged = errors.New("is damaged")

func damaged(what, format string, args ...any) error {
	return errs.New(errs.Failed, "%s %w: "+format, append([]any{what, ErrDamaged}, args...)...)
}

// Repository is the snapshots in one store. Readers may run at any time. The caller sees that only one Save, Copy,
// Import, Remove or Prune runs on the store at once; Lock does that between hosts.
type Repository struct {
	store ObjectStore
	// CacheIndexes keeps the packs' indexes in memory between calls, which takes 18 bytes a block.
	CacheIndexes bool

	leftLock atomic.Bool

	mu      sync.Mutex
	headers map[Object]Snapshot
	indexes map[string]*pack     // by object
	checked map[string]time.Time // when a pack was last found whole
	probed  map[string]time.Time // when an object was last tried by Probe
	tried   map[string]bool      // damaged packs that could not be repaired since the last save
	added   int64                // bytes saved since the packs were last thinned; -1 if they never were
}

// Open returns the repository in a store, which may be empty.
func Open(store ObjectStore) *Repository {
	return &Repository{
		store: store, headers: map[Object]Snapshot{}, indexes: map[string]*pack{},
		checked: map[string]time.Time{}, probed: map[string]time.Time{}, tried: map[string]bool{}, added: -1,
	}
}

func (r *Repository) String() string { return r.store.String() }

// listing is the objects of one key.
type listing struct {
	points  []Object
	packs   map[string][]Object // by ID; several after an interrupted prune, or a move
	damaged map[string]bool     // by the pack's or snapshot's object
	// unreadable has those of the damaged objects that the store does not hand out.
	unreadable map[string]bool
}

// parts splits an object's name. ok is false for one that no repository has.
func parts(name string) (key, dir, base string, ok bool) {
	all := strings.Split(name, "/")
	if len(all) != 3 || !fs.ValidPath(name) || !isHex(all[0], 16) {
		return "", "", "", false
	}
	return all[0], all[1], all[2], all[1] == pointsDir || all[1] == damagedDir || all[1] == packsDir && isPack(all[2])
}

func isPack(base string) bool {
	id, sum, _ := strings.Cut(base, "-")
	return isHex(id, idDigits) && isHex(sum, 64)
}

func isHex(s string, digits int) bool {
	return len(s) == digits && strings.Trim(s, "0123456789abcdef") == ""
}

// markOf returns the object that says that a pack or a snapshot is damaged.
func markOf(object string) string {
	return path.Join(path.Dir(path.Dir(object)), damagedDir, path.Base(object))
}

// list returns the objects of one key, or of all for "", by key. It ignores foreign objects.
func (r *Repository) list(ctx context.Context, only string) (map[string]*listing, error) {
	all, err := r.store.List(ctx, only)
	if err != nil {
		return nil, err
	}
	out := map[string]*listing{}
	of := func(key string) *listing {
		if out[key] == nil {
			out[key] = &listing{packs: map[string][]Object{}, damaged: map[string]bool{}, unreadable: map[string]bool{}}
		}
		return out[key]
	}
	if only != "" {
		of(only)
	}
	there := map[string]bool{}
	for _, o := range all {
		there[o.Name] = true
		switch key, dir, base, ok := parts(o.Name); {
		case !ok:
		case dir == pointsDir:
			of(key).points = append(of(key).points, o)
		case dir == packsDir:
			of(key).packs[base[:idDigits]] = append(of(key).packs[base[:idDigits]], o)
		default:
			marked := path.Join(key, pointsDir, base)
			if isPack(base) {
				marked = path.Join(key, packsDir, base)
			}
			of(key).damaged[marked], of(key).unreadable[marked] = true, o.Size > 0
		}
	}
	gone := func(name string) bool { return !there[name] && strings.HasPrefix(name, only) }
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.headers, func(o Object, _ Snapshot) bool { return gone(o.Name) })
	maps.DeleteFunc(r.indexes, func(name string, _ *pack) bool { return gone(name) })
	maps.DeleteFunc(r.checked, func(name string, _ time.Time) bool { return gone(name) })
	maps.DeleteFunc(r.probed, func(name string, _ time.Time) bool { return gone(name) })
	return out, nil
}

// Snapshots returns all snapshots, sorted by name. One whose header cannot be read has only Name, Key, Stored and Err.
func (r *Repository) Snapshots(ctx context.Context) (all []Snapshot, err error) {
	keys, err := r.list(ctx, "")
	if err != nil {
		return nil, err
	}
	for _, l := range keys {
		some, err := r.headersOf(ctx, l)
		if err != nil {
			return nil, err
		}
		counted := map[string]bool{}
		for i, s := range some {
			some[i].Suspect, some[i].Unreadable = l.damaged[s.Object()], l.unreadable[s.Object()] || l.hasUnreadable(s)
			for _, id := range s.Packs {
				some[i].Suspect = some[i].Suspect || !slices.ContainsFunc(l.packs[id], func(o Object) bool { return !l.damaged[o.Name] })
				for _, o := range l.packs[id] {
					if !counted[o.Name] {
						counted[o.Name] = true
						some[i].Stored += o.Size
					}
				}
			}
		}
		all = append(all, some...)
	}
	slices.SortFunc(all, byName)
	return all, nil
}

func byName(a, b Snapshot) int { return strings.Compare(a.Name, b.Name) }

// Remove removes a snapshot. Prune frees its blocks.
func (r *Repository) Remove(ctx context.Context, s Snapshot) error {
	return r.store.Delete(ctx, s.Object())
}

// IsSnapshot reports whether an object's name is that of a snapshot.
func IsSnapshot(object string) bool {
	_, dir, _, ok := parts(object)
	return ok && dir == pointsDir
}
