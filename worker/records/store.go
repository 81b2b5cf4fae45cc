package records

import (
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

// Store keeps the records, in one file for each workload and in memory. It is safe for concurrent use, but only one
// caller at a time may change a record.
type Store struct {
	dir string
	// SoftReboots is written into each record as Between.SoftReboots. It is set before the first Put.
	SoftReboots int

	mu    sync.Mutex
	all   map[string]Record
	saved map[string]Record // what the files have, for the records that Keep could not save
}

// OpenStore reads all records. One that cannot be read is an error: a worker that forgot a tree could start a second one.
func OpenStore(dir string) (*Store, error) {
	s := &Store{dir: dir, all: map[string]Record{}, saved: map[string]Record{}}
	all, err := s.load()
	for _, r := range all {
		s.all[r.Spec.Name] = r
	}
	return s, err
}

// ForgetOldCluster resets the epochs of workloads that have left this host, if the host has joined a cluster since the
// last call. The epochs were kept to refuse late orders of the previous cluster. The new cluster counts epochs from the
// beginning, so its orders would be refused too.
func (s *Store) ForgetOldCluster() error {
	joined := filepath.Join(s.dir, workload.JoinedFile)
	if _, err := os.Stat(joined); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	for _, r := range s.All() {
		if r.State != Gone {
			continue
		}
		r.Epoch = 0
		if err := s.Put(r); err != nil {
			return err
		}
	}
	return errors.Join(os.Remove(joined), durable.Sync(s.dir))
}

// Get returns a workload's record. An unknown one is gone, at epoch 0.
func (s *Store) Get(name string) Record {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r, ok := s.all[name]; ok {
		return r
	}
	return Record{State: Gone, Spec: workload.Spec{Name: name}}
}

// All returns every record, sorted by name.
func (s *Store) All() []Record {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.SortedFunc(maps.Values(s.all), func(a, b Record) int { return strings.Compare(a.Spec.Name, b.Spec.Name) })
}

// Others returns the records of all workloads that are on this host or on their way to it, except the named one.
func (s *Store) Others(name string) []Record {
	return slices.DeleteFunc(s.All(), func(r Record) bool { return r.Spec.Name == name || r.State == Gone })
}

// Put saves r to disk, and then makes it its workload's record.
func (s *Store) Put(r Record) error {
	if err := s.save(r); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all[r.Spec.Name] = r
	delete(s.saved, r.Spec.Name)
	return nil
}

// Keep is like Put, but r becomes the record in memory even if it cannot be saved. Unsaved then returns the previous
// record until a Put succeeds.
func (s *Store) Keep(r Record) error {
	err := s.Put(r)
	if err == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, is := s.saved[r.Spec.Name]; !is {
		s.saved[r.Spec.Name] = s.all[r.Spec.Name]
	}
	s.all[r.Spec.Name] = r
	return err
}

// Unsaved reports whether a workload's record is ahead of its file, and then returns what the next worker would read.
func (s *Store) Unsaved(name string) (onDisk Record, is bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	onDisk, is = s.saved[name]
	return onDisk, is
}

// Change changes a record in memory only.
func (s *Store) Change(name string, f func(*Record)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.all[name]
	if f(&r); r.Spec.Name == name {
		s.all[name] = r
	}
}

// Dir returns the state directory.
func (s *Store) Dir() string { return s.dir }

// Home returns the directory of a workload's record and output.
func (s *Store) Home(name string) string { return filepath.Join(s.dir, "workloads", name) }

// Output returns the directory of a workload's stdout and stderr.
func (s *Store) Output(name string) string {
	return filepath.Join(s.Home(name), "output")
}

// Root returns the directory of a workload's own root file system.
func (s *Store) Root(name string) string { return filepath.Join(s.Home(name), "root") }

func (s *Store) file(name string) string { return filepath.Join(s.Home(name), "record.json") }

// save replaces the record atomically and durably.
func (s *Store) save(r Record) error {
	r.Format, r.SoftReboots = Format, s.SoftReboots
	b, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return err
	}
	if _, err := os.Lstat(s.file(r.Spec.Name)); err != nil { // first save: sync the new directory, or a power cut could lose it
		if err := cmp.Or(os.MkdirAll(s.Home(r.Spec.Name), 0o700), durable.Sync(filepath.Join(s.dir, "workloads"))); err != nil {
			return errs.New(errs.Failed, "make the directory of service %s: %w", r.Spec.Name, err)
		}
	}
	return errs.WrapAs(errs.Failed, durable.Replace(s.file(r.Spec.Name), b), "write the record of service %s", r.Spec.Name)
}

func (s *Store) load() ([]Record, error) {
	if err := os.MkdirAll(filepath.Join(s.dir, "workloads"), 0o700); err != nil {
		return nil, errs.New(errs.Failed, "make the state directory: %w", err)
	}
	entries, err := os.ReadDir(filepath.Join(s.dir, "workloads"))
	if err != nil {
		return nil, err
	}
	var all []Record
	for _, e := range entries {
		b, err := os.ReadFile(s.file(e.Name()))
		if errors.Is(err, fs.ErrNotExist) {
			continue // the host crashed before the first save, so nothing was started
		}
		var r Record
		if err == nil {
			err = json.Unmarshal(b, &r)
		}
		if err == nil && r.Spec.Name != e.Name() {
			err = errs.New(errs.Failed, "it is of service %q", r.Spec.Name)
		}
		if err != nil {
			return nil, errs.New(errs.Failed, "read the record %s: %w", s.file(e.Name()), err).
				WithNext("see whether its copy runs, end it, and move the file away")
		}
		all = append(all, r)
	}
	return all, nil
}
