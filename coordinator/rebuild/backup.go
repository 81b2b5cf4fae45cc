package rebuild

import (
	"cmp"
	"context"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/fleet"
	"drover/coordinator/members"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/crypto/recoverykey"
	"drover/internal/errs"
	"drover/internal/model/reason"
)

// Backups is a leader's backups.
type Backups struct {
	node     *node.Node
	members  *members.Members
	fleet    *fleet.Fleet
	founding recoverykey.Public

	sending sync.Mutex // is held during a round

	mu    sync.Mutex
	hosts map[string]progress
	// substitutes take the backups of the schedule's removed hosts, or all of the default schedule. Changing
	// them takes both locks.
	substitutes []string
}

// NewBackups returns the Backups for a new leadership term. founding is the recovery key for a record that has none, or "".
func NewBackups(n *node.Node, mb *members.Members, f *fleet.Fleet, founding recoverykey.Public) *Backups {
	return &Backups{node: n, members: mb, fleet: f, founding: founding, hosts: map[string]progress{}}
}

// Backup writes a backup to w.
func (b *Backups) Backup(ctx context.Context, w io.Writer) error {
	_, data, err := b.take(ctx)
	for piece := range slices.Chunk(data, 256<<10) {
		if err == nil {
			_, err = w.Write(piece)
		}
	}
	return err
}

// take returns a backup of all that has been decided so far, and its encoding.
func (b *Backups) take(ctx context.Context) (Backup, []byte, error) {
	if err := b.node.Fresh(ctx); err != nil {
		return Backup{}, nil, err
	}
	made := Backup{Time: time.Now().UTC(), Coordinator: b.node.Name, Record: b.node.View()}
	if made.Record.RecoveryKey == "" {
		return made, nil, errNoKey()
	}
	if made.Authority = b.members.Holder(made.Record.Signing()); made.Authority == nil {
		return made, nil, errs.New(errs.Conflict, "the cluster's key is just being changed").WithNext("try again")
	}
	if keys := made.Record.Keys; len(keys) == 2 && !keys[1].Signs {
		made.Next = b.members.Holder(keys[1].Key)
	}
	data, err := made.Encode()
	return made, data, err
}

func errNoKey() error {
	return errs.New(errs.Refused, "backups are encrypted for the recovery key, and this cluster has none").
		WithNext("drover cluster recovery-key FILE")
}

// found records the recovery key that was given to drover cluster init. It first waits for the cluster to be founded.
func (b *Backups) found(ctx context.Context) {
	for b.founding != "" && ctx.Err() == nil {
		changed, has, can := b.node.Changed(), false, false
		b.node.Read(func(s *record.State) {
			has, can = s.RecoveryKey != "", s.Cluster != ""
		})
		if has {
			return
		}
		if can {
			if _, err := b.node.Propose(ctx, pki.Coordinator(b.node.Name).String(), record.RecoveryKeySet{Key: b.founding}); err != nil {
				b.node.Log.Warn("the recovery key could not be recorded yet", "error", err)
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// Report adds the recovery key and the backups to the cluster's status. A new cluster answers a moment before its
// founding key is in the record, and must not ask for another key then.
func (b *Backups) Report(st *api.ClusterStatus) {
	var schedule api.BackupSchedule
	var present, removed []string
	b.node.Read(func(s *record.State) {
		st.RecoveryKey, schedule = cmp.Or(s.RecoveryKey, b.founding), scheduleOf(s)
		present, removed = splitRemoved(s, schedule.To)
	})
	if schedule.Every == 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	hosts := slices.Concat(present, b.substitutes)
	if len(schedule.To) == 0 {
		schedule.To = hosts
	}
	st.Backups = &api.Backups{BackupSchedule: schedule}
	if len(removed) > 0 {
		st.Reasons = append(st.Reasons, namesRemoved(removed, hosts))
	}
	for _, host := range hosts {
		p := b.hosts[host]
		if p.stored.Path != "" {
			st.Backups.Stored = append(st.Backups.Stored, p.stored)
		}
		if p.failed != nil {
			why := reason.New(reason.BackupFailed, "host %s lacks the newest backup of the record: %s", host, node.Short(p.failed.Error())).
				WithCommand("it is tried again; drover cluster backup --to HOST names other hosts")
			why.Since = p.failing
			st.Reasons = append(st.Reasons, why)
		}
	}
}

// namesRemoved returns the problem that the schedule names removed hosts. The backups go to hosts meanwhile.
func namesRemoved(removed, hosts []string) reason.Reason {
	where, to := "no host", "HOST"
	if len(hosts) > 0 {
		where, to = strings.Join(hosts, ", "), strings.Join(hosts, ",")
	}
	return reason.New(reason.BackupFailed, "the schedule of backups names %s, which the cluster no longer has; they go to %s", strings.Join(removed, ", "), where).
		WithCommand("drover cluster backup --to %s", to)
}
