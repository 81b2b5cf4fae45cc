package accounts

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"

	"drover/internal/durable"
	"drover/internal/errs"
)

// Store has the accounts of one host. It is safe for concurrent use.
type Store struct {
	HostName string // for its tables; it is set before any method is called

	root      string // prefix of all paths; "" except in tests and drills
	file      string // of the ledger; "" if it is not stored
	workloads func() []string

	mu       sync.Mutex
	ledger   ledger // zero until it is loaded
	saved    []byte // what its file has
	observed Stamp
	watched  Stamp // by the last call of Watch
}

// New returns the Store of the host whose files are below root. It keeps its ledger in dir. workloads returns the names of
// the workloads that the host has now.
func New(root, dir string, workloads func() []string) *Store {
	return &Store{root: root, file: filepath.Join(dir, "accounts.json"), workloads: workloads}
}

// Stamp returns a value that changes with any account. It takes no lock, and reads no file.
func (s *Store) Stamp() Stamp { return stampOf(s.root) }

// Watch notes changes, so that their versions have the right times. It is called every second.
func (s *Store) Watch(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.Stamp()
	isSettled := now == s.watched || s.ledger.Host == "" // an editor may be rewriting a file in place
	s.watched = now
	if isSettled && now != s.observed {
		if _, err := s.readLocked(ctx); err != nil {
			return err
		}
	}
	return nil
}

// readLocked returns the files, and brings the ledger up to date with them.
func (s *Store) readLocked(ctx context.Context) (*files, error) {
	if err := s.loadLocked(); err != nil {
		return nil, err
	}
	if len(s.ledger.Writes) > 0 {
		lock, err := lockFiles(ctx, s.root)
		if err != nil {
			return nil, err
		}
		defer lock.Close()
		if err := s.finishWritesLocked(); err != nil {
			return nil, err
		}
	}
	stamp := s.Stamp()
	f, err := readFiles(s.root)
	if err != nil {
		return nil, err
	}
	if stamp != s.observed && len(f.userNumbers()) > 0 { // an empty file is an accident, and deletes nobody elsewhere
		s.ledger.observe(f, s.workloads())
		s.observed = stamp
		_ = s.saveLocked(s.ledger) // a full disk prevents no move and no restore point; the next change tries again
	}
	return f, nil
}

func (s *Store) loadLocked() error {
	if s.ledger.Host != "" {
		return nil
	}
	l := newLedger()
	text, err := os.ReadFile(s.file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return errs.WrapAs(errs.Failed, err, "read the history of the host's accounts")
	case json.Unmarshal(text, &l) != nil || l.Format != ledgerFormat || l.Host == "": // the decoder's error could quote a hash
		return errs.New(errs.Failed, "%s is damaged, or from a later release", s.file).
			WithNext("move it away; the host then forgets which users were deleted, and which are guests")
	}
	s.ledger, s.saved = l, text
	return nil
}

func (s *Store) saveLocked(l ledger) error {
	text, err := json.Marshal(l)
	if err != nil || s.file == "" || bytes.Equal(text, s.saved) {
		return err
	}
	if err := durable.Replace(s.file, text); err != nil {
		return errs.WrapAs(errs.Failed, err, "save the history of the host's accounts")
	}
	s.saved = text
	return nil
}

// finishWritesLocked writes the files that the ledger lists, unless they have changed since. The caller has locked them.
func (s *Store) finishWritesLocked() error {
	f, err := readFiles(s.root)
	if err != nil {
		return err
	}
	for _, w := range s.ledger.Writes {
		if !bytes.Equal(sumOf(f.all[w.File].text), w.Before) {
			continue
		}
		if err := w.apply(s.root); err != nil {
			return errs.New(errs.Failed, "change the host's accounts: %w", err).WithNext("make room in /etc, or let the worker write there")
		}
	}
	s.ledger.Writes = nil
	return s.saveLocked(s.ledger)
}

// change calls edit with a copy of the ledger and with the files, and stores both. It may call edit twice.
func (s *Store) change(ctx context.Context, edit func(*ledger, *files)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	draft := func() (ledger, error) {
		f, err := s.readLocked(ctx)
		if err != nil {
			return ledger{}, err
		}
		l := s.ledger.clone()
		edit(&l, f)
		l.Writes = f.writes()
		return l, nil
	}
	l, err := draft()
	if err == nil && len(l.Writes) > 0 { // only now is the lock needed, and the files may change until it is held
		lock, failed := lockFiles(ctx, s.root)
		if failed != nil {
			return failed
		}
		defer lock.Close()
		l, err = draft()
	}
	if err == nil {
		err = s.saveLocked(l)
	}
	if err != nil {
		return err
	}
	if s.ledger = l; len(l.Writes) == 0 {
		return nil
	}
	return s.finishWritesLocked()
}

// Export returns the accounts that go with a workload, or with the whole host for "".
func (s *Store) Export(ctx context.Context, workload string) (Table, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f, err := s.readLocked(ctx)
	if err != nil {
		return Table{}, err
	}
	t := s.ledger.table(f, workload)
	t.HostName = s.HostName
	return t, nil
}

// Numbers returns the host's users and groups.
func (s *Store) Numbers(ctx context.Context) (users, groups []Number, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f, err := s.readLocked(ctx)
	if err != nil {
		return nil, nil, err
	}
	return f.userNumbers(), f.groupNumbers(), nil
}

// Renumber gives users and groups new IDs, by their old ones. It changes the owner of no file.
func (s *Store) Renumber(ctx context.Context, users, groups map[int]int) error {
	const idField, gidField = 2, 3
	return s.change(ctx, func(_ *ledger, f *files) {
		f.all[passwdFile].renumber(passwdFields, idField, users)
		f.all[passwdFile].renumber(passwdFields, gidField, groups)
		f.all[groupFile].renumber(groupFields, idField, groups)
	})
}

// Others returns those of the host's workloads that have not come the same way as a table.
func (s *Store) Others(t Table, workloads []string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = s.loadLocked() // without a ledger, all are others
	return slices.DeleteFunc(slices.Clone(workloads), func(name string) bool {
		a, hasArrived := s.ledger.Arrived[name]
		return hasArrived && a.Host == t.Host && a.Origin == t.Origin
	})
}

// IsOrigin reports whether a table comes with a workload that has begun on this host.
func (s *Store) IsOrigin(t Table) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.loadLocked() == nil && t.Origin == s.ledger.Host
}

// Offer is a table for this host.
type Offer struct {
	Table
	// IsShared says that this host has services of its own, so that nobody may gain a login.
	IsShared bool
}

func (s *Store) merge(l *ledger, f *files, o Offer) Result {
	if o.Host == l.Host { // it is from a checkpoint of this host, which knows better by now
		o.Table = Table{}
	}
	m := merger{ledger: l, files: f, from: o.Table, isShared: o.IsShared || o.IsZero(), sudo: union(sudoGroups, s.groupsInSudoers())}
	return m.run()
}

// groupsInSudoers returns the groups that the rules of sudo name.
func (s *Store) groupsInSudoers() (groups []string) {
	paths, _ := filepath.Glob(s.root + "/etc/sudoers.d/*")
	comment, group := regexp.MustCompile(`(?m)^\s*#.*`), regexp.MustCompile(`%([\w.-]+)`)
	for _, path := range append(paths, s.root+"/etc/sudoers") {
		text, _ := os.ReadFile(path) // a host need not have sudo
		for _, match := range group.FindAllSubmatch(comment.ReplaceAll(text, nil), -1) {
			groups = append(groups, string(match[1]))
		}
	}
	return groups
}

// Preview returns what merging the offers one after the other would do.
func (s *Store) Preview(ctx context.Context, offers ...Offer) ([]Result, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f, err := s.readLocked(ctx)
	if err != nil {
		return nil, err
	}
	l := s.ledger.clone()
	var all []Result
	for _, o := range offers {
		all = append(all, s.merge(&l, f, o))
	}
	return all, nil
}

// Merge adds an offer for good.
func (s *Store) Merge(ctx context.Context, o Offer) (r Result, err error) {
	err = s.change(ctx, func(l *ledger, f *files) {
		r = s.merge(l, f, o)
		delete(l.Trials, o.Host)
	})
	return r, err
}

// Try adds the offer of an arriving workload, until Keep or Undo is called. It may be repeated with a later offer.
func (s *Store) Try(ctx context.Context, workload string, o Offer) (r Result, err error) {
	err = s.change(ctx, func(l *ledger, f *files) {
		before := l.clone()
		if r = s.merge(l, f, o); o.Host != l.Host {
			l.Arrived[workload] = arrival{Host: o.Host, Origin: o.Origin, AsGuest: o.IsShared}
			l.Trials[o.Host] = l.Trials[o.Host].with(workload, before, *l)
		}
	})
	return r, err
}

// Keep says that a workload stays, and with it all that was tried for its former host.
func (s *Store) Keep(ctx context.Context, workload string) error {
	return s.change(ctx, func(l *ledger, _ *files) {
		maps.DeleteFunc(l.Trials, func(_ string, t trial) bool { return slices.Contains(t.Workloads, workload) })
	})
}

// Undo says that a workload has not stayed.
func (s *Store) Undo(ctx context.Context, workload string) error {
	return s.change(ctx, func(l *ledger, f *files) {
		delete(l.Arrived, workload)
		for host, t := range l.Trials {
			t.Workloads = without(t.Workloads, []string{workload})
			if l.Trials[host] = t; len(t.Workloads) == 0 {
				l.undo(trial{Users: maps.Clone(t.Users), Groups: maps.Clone(t.Groups)}, f)
				delete(l.Trials, host)
			}
		}
	})
}

// ForgetLeft forgets where the workloads came from for which isGone is true. A later one may have the same name.
func (s *Store) ForgetLeft(isGone func(workload string) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	count := len(s.ledger.Arrived)
	maps.DeleteFunc(s.ledger.Arrived, func(name string, a arrival) bool {
		return isGone(name) && !slices.Contains(s.ledger.Trials[a.Host].Workloads, name)
	})
	if len(s.ledger.Arrived) != count {
		_ = s.saveLocked(s.ledger) // the next change tries again
	}
}

// WriteInto gives a drill's private view of this host the table's accounts. A copy that lacks one reports that itself.
func (t Table) WriteInto(view string) {
	if !t.IsZero() {
		s := &Store{root: view, workloads: func() []string { return nil }}
		_, _ = s.Merge(context.Background(), Offer{Table: t})
	}
}
