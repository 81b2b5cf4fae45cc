package rebuild

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/retention"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

const (
	checkEvery  = 10 * time.Second
	retryAfter  = time.Minute
	storeWithin = 5 * time.Minute
	chosenHosts = 2 // if the schedule names none
)

// scheduleOf returns the record's schedule, the default one, or the zero schedule. The default names no hosts. It begins
// with the first protection, so a new cluster does not replace an earlier one's backups merely because hosts have joined.
func scheduleOf(s *record.State) api.BackupSchedule {
	if s.Backups != nil {
		return *s.Backups
	}
	if !record.BackupsByDefault(s) || s.RecoveryKey == "" {
		return api.BackupSchedule{}
	}
	for range s.Protected() {
		return api.BackupSchedule{Every: time.Hour, Keep: retention.Rule{{Count: 24, For: time.Hour}, {Count: 30, For: 24 * time.Hour}}}
	}
	return api.BackupSchedule{}
}

// progress is what this leader has sent to one host.
type progress struct {
	stored  api.StoredBackup
	basis   [sha256.Size]byte // the result of basis when stored was made
	tried   time.Time
	failed  error // of the last try
	failing time.Time
}

// basis returns a digest of those parts of the record that a restore needs to reach the hosts, or cannot learn from
// all of them.
func basis(s *record.State) [sha256.Size]byte {
	text, _ := json.Marshal([]any{s.Members, s.Keys, s.RecoveryKey, s.Operators, s.Backups, s.Routing.Networks}) // these always encode
	for _, h := range node.Sorted(s.Hosts) {
		text = append(text, h.Name+h.Address+h.Key...)
	}
	return sha256.Sum256(text)
}

// Run sends the scheduled backups until ctx is done. A new leader begins with one.
func (b *Backups) Run(ctx context.Context) {
	node.RunAll(ctx, b.found, func(ctx context.Context) {
		for wait.Sleep(ctx, checkEvery) {
			if err := b.round(ctx, false); err != nil && ctx.Err() == nil {
				b.node.Log.Warn("a backup of the record is not stored on all its hosts", "error", err)
			}
		}
	})
}

// ScheduleBackups sets or ends the schedule, and stores a backup at once. The schedule stays if a host fails to store the
// backup.
func (b *Backups) ScheduleBackups(ctx context.Context, s api.BackupSchedule) (api.Backups, error) {
	if s.Every == 0 {
		return api.Backups{}, b.node.Record(ctx, record.BackupsSet{})
	}
	if err := s.Check(); err != nil {
		return api.Backups{}, err
	}
	now := b.node.View()
	if now.RecoveryKey == "" {
		return api.Backups{}, errNoKey()
	}
	if len(s.To) == 0 {
		if s.To = b.choose(now, chosenHosts, nil); len(s.To) == 0 {
			return api.Backups{}, errs.New(errs.Refused, "no host can store backups: none answers, or all are cordoned").
				WithNext("drover list hosts")
		}
	}
	if err := b.node.Record(ctx, record.BackupsSet{Schedule: &s}); err != nil {
		return api.Backups{}, err
	}
	if err := b.round(ctx, true); err != nil {
		return api.Backups{}, errs.New(errs.Unavailable, "the schedule is set, but its first backup is incomplete: %w", err).
			WithNext("it is tried again; drover status shows the result")
	}
	var st api.ClusterStatus
	b.Report(&st)
	return *cmp.Or(st.Backups, &api.Backups{}), nil
}

// choose returns up to n hosts for the backups, besides those that are taken. It prefers those that do not share a
// coordinator's name, and so its machine.
func (b *Backups) choose(s *record.State, n int, taken []string) []string {
	var apart, shared []string
	for _, h := range node.Sorted(s.Hosts) {
		_, coordinates := s.Members[h.Name]
		switch _, err := b.fleet.Awake(h.Name); {
		case err != nil || h.Cordoned || slices.Contains(taken, h.Name):
		case coordinates:
			shared = append(shared, h.Name)
		default:
			apart = append(apart, h.Name)
		}
	}
	all := slices.Concat(apart, shared)
	return all[:min(len(all), n)]
}

// splitRemoved divides hosts into those that the record has, and those that were removed.
func splitRemoved(s *record.State, hosts []string) (present, removed []string) {
	for _, host := range hosts {
		if _, ok := s.Hosts[host]; ok {
			present = append(present, host)
		} else {
			removed = append(removed, host)
		}
	}
	return present, removed
}

// chooseSubstitutes returns up to n hosts that take the backups of removed ones. Earlier substitutes stay. The schedule
// is not changed: the record does not say whether an operator has chosen its hosts, perhaps for being at another site.
// The caller holds b.sending.
func (b *Backups) chooseSubstitutes(n int, scheduled []string) []string {
	if n == 0 {
		return nil
	}
	s := b.node.View()
	kept, _ := splitRemoved(s, b.substitutes)
	kept = slices.DeleteFunc(kept, func(host string) bool { return slices.Contains(scheduled, host) })
	kept = kept[:min(len(kept), n)]
	return append(kept, b.choose(s, n-len(kept), slices.Concat(scheduled, kept))...)
}

// round sends a backup to the hosts for which one is due, or to all.
func (b *Backups) round(ctx context.Context, all bool) error {
	b.sending.Lock()
	defer b.sending.Unlock()
	var schedule api.BackupSchedule
	var now [sha256.Size]byte
	var present, removed []string
	b.node.Read(func(s *record.State) {
		if schedule = scheduleOf(s); schedule.Every > 0 {
			now = basis(s)
			present, removed = splitRemoved(s, schedule.To)
		}
	})
	substitutes := b.chooseSubstitutes(len(removed), schedule.To)
	if schedule.Every > 0 && len(schedule.To) == 0 {
		substitutes = b.choose(b.node.View(), chosenHosts, nil)
	}
	b.mu.Lock()
	b.substitutes = substitutes
	for _, host := range removed {
		delete(b.hosts, host) // a new machine may join under its name
	}
	due := slices.DeleteFunc(slices.Concat(present, substitutes), func(host string) bool { return !all && !b.hosts[host].due(schedule, now) })
	b.mu.Unlock()
	if len(due) == 0 {
		return nil
	}
	began := time.Now()
	made, data, failed := b.take(ctx)
	results := make([]error, len(due))
	var hosts sync.WaitGroup
	for i, host := range due {
		hosts.Go(func() {
			path, err := "", failed
			if err == nil {
				path, err = b.store(ctx, host, workerapi.BackupPiece{Cluster: made.Record.Cluster, Time: made.Time, Keep: schedule.Keep}, data)
			}
			b.mu.Lock()
			defer b.mu.Unlock()
			p := b.hosts[host]
			if p.failed == nil {
				p.failing = began.UTC()
			}
			if p.tried, p.failed = began, err; err == nil {
				p.stored, p.basis = api.StoredBackup{Host: host, Path: path, Time: made.Time}, now
			}
			b.hosts[host], results[i] = p, errs.Wrap(err, "host %s", host)
		})
	}
	hosts.Wait()
	return errors.Join(results...)
}

func (p progress) due(s api.BackupSchedule, basis [sha256.Size]byte) bool {
	if p.failed != nil {
		return time.Since(p.tried) >= retryAfter
	}
	return p.basis != basis || time.Since(p.tried) >= s.Every
}

func (b *Backups) store(ctx context.Context, host string, piece workerapi.BackupPiece, data []byte) (path string, err error) {
	worker, err := b.fleet.Awake(host)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, storeWithin)
	defer cancel()
	for piece.Data = range slices.Chunk(data, workerapi.MaxBackupPiece) {
		piece.Last = int(piece.Offset)+len(piece.Data) == len(data)
		if path, err = worker.StoreBackup(ctx, piece); err != nil {
			return "", err
		}
		piece.Offset += int64(len(piece.Data))
	}
	return node.Short(path), nil
}
