package points

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"drover/internal/model/retention"
	workerapi "drover/worker/api"
)

const (
	notesFile   = "notes.json"
	notesFormat = 1
	// newestName stands in the notes for the sides and the log. An older point is there by its directory's name.
	newestName = "newest"
)

// notes are what the store must remember of a workload's points besides the points.
type notes struct {
	Format   int                `json:"format"`
	Keep     *storedRule        `json:"keep,omitempty"`
	Findings map[string]finding `json:"findings,omitempty"`
}

type storedRule struct {
	Rule retention.Rule `json:"rule,omitempty"`
}

// finding is the result of verifying a point. A verification is called a reading, because it reads all of the point.
type finding struct {
	// Since is when it arrived, or when its last complete reading began. The next reading is timed from then.
	Since    time.Time `json:"since,omitzero"`
	Verified time.Time `json:"verified,omitzero"`
	Damage   string    `json:"damage,omitempty"`
	// Unread is why the last reading has failed without telling whether it is damaged.
	Unread string `json:"unread,omitempty"`
	// Again says that the next worker must read it at once, because it would take damaged changes for intact.
	Again bool `json:"again,omitempty"`
}

// condition is what a store knows of the state of a workload's points. Store.mu guards it.
type condition struct {
	findings   map[string]finding
	replaced   finding              // of the point that the last whole one has replaced, until its side is preserved or overwritten
	unreadable []workerapi.Point    // directories without a usable description
	lost       *workerapi.Point     // the newest of the changes that cannot be used; their files stay until the next point
	locked     bool                 // the key that the store has does not open a point
	read       map[string]int       // how far the readings under way are, in per cent
	tried      map[string]time.Time // when a reading has failed
}

// notebook keeps a workload's findings and retention rule in notesFile, so that they survive a restart.
type notebook struct {
	s *Store
	k *kept

	writing sync.Mutex // held while the file is written; taken before Store.mu
	written string     // the file's content at the last write
}

// load reads notesFile. If it is missing, no point is removed until a new one brings the retention rule, and all are
// verified soon.
func (b *notebook) load() {
	k := b.k
	var n notes
	text, err := readChecked(filepath.Join(k.dir, notesFile))
	if err == nil {
		err = json.Unmarshal(text, &n)
	}
	if err == nil && n.Format != notesFormat {
		n, err = notes{}, errors.New("they are of a later release")
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		b.s.log.Warn("the notes on a workload's restore points cannot be read", "dir", k.dir, "error", err)
	}
	if base := k.sides[k.base].point; n.Keep != nil && base != nil {
		k.keep, k.asked = &n.Keep.Rule, *base
	}
	for name, f := range n.Findings {
		if f.Again {
			f.Since = time.Time{}
		}
		k.findLocked(name, f)
	}
}

// findLocked replaces a finding.
func (k *kept) findLocked(name string, f finding) {
	if k.findings == nil {
		k.findings = map[string]finding{}
	}
	k.findings[name] = f
	if i := slices.IndexFunc(k.older, func(p workerapi.Point) bool { return filepath.Base(p.Dir) == name }); i >= 0 {
		k.older = slices.Clone(k.older)
		k.older[i].Verified, k.older[i].Damage = f.Verified, f.Damage
	}
}

// update changes a finding, and stores the notes.
func (b *notebook) update(name string, change func(*finding)) {
	b.s.mu.Lock()
	f := b.k.findings[name]
	change(&f)
	b.k.findLocked(name, f)
	b.s.mu.Unlock()
	b.save()
}

// save stores the notes if they have changed. It drops the findings of points that are gone.
func (b *notebook) save() {
	k := b.k
	b.writing.Lock()
	defer b.writing.Unlock()
	b.s.mu.Lock()
	names := k.namesLocked()
	maps.DeleteFunc(k.findings, func(name string, _ finding) bool { return !slices.Contains(names, name) })
	n := notes{Format: notesFormat, Findings: k.findings}
	if k.keep != nil {
		n.Keep = &storedRule{*k.keep}
	}
	text, err := json.Marshal(n)
	b.s.mu.Unlock()
	if len(names) == 0 || string(text) == b.written {
		return
	}
	if err == nil {
		err = writeChecked(filepath.Join(k.dir, notesFile), text)
	}
	if err == nil {
		b.written = string(text)
	} else if !errors.Is(err, fs.ErrNotExist) { // they have just been dropped
		b.s.warn("cannot store the notes on a workload's restore points", "dir", k.dir, "error", err)
	}
}

// namesLocked lists what there is to read, the newest first.
func (k *kept) namesLocked() (all []string) {
	if k.newest() != nil {
		all = append(all, newestName)
	}
	for _, p := range slices.Backward(k.older) {
		all = append(all, filepath.Base(p.Dir))
	}
	return all
}
