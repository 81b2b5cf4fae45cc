package coordinator

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/consensus"
	"drover/coordinator/members"
	"drover/coordinator/node"
	"drover/coordinator/rebuild"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/crypto/recoverykey"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// Backup is a decrypted backup of a cluster's record and keys.
type Backup = rebuild.Backup

// ReadBackup decrypts what api.Calls.Backup wrote.
func ReadBackup(r io.Reader, key recoverykey.Key) (Backup, error) {
	return rebuild.DecodeBackup(r, key)
}

// Restore is Rebuild for a cluster that has lost all its coordinators. It writes the record of a backup to cfg.DataDir,
// which must have none, once the hosts have corrected it. admin, if not nil, is added to the operators.
func Restore(ctx context.Context, cfg Config, b Backup, admin *api.Operator, o RebuildOptions) (RebuildReport, error) {
	if err := errors.Join(cfg.validate(), cfg.notReplaced(), cfg.mayLead()); err != nil {
		return RebuildReport{}, err
	}
	s := b.Record
	r := newRebuild(cfg, o, s)
	defer r.pool.Close()
	r.stale = true
	report := RebuildReport{Coordinator: cfg.Name, Index: s.Index, DryRun: o.DryRun}
	if err := r.allCoordinatorsGone(ctx, cfg.Advertise); err != nil {
		return report, err
	}
	if admin != nil {
		add, err := record.NewCommand("", time.Now(), o.By, s.Level(), record.OperatorSet{Operator: *admin})
		if err = errors.Join(err, s.Apply(s.Index+1, add)); err != nil {
			return report, err
		}
	}
	s.Members[cfg.Name] = record.Member{Name: cfg.Name, Address: cfg.Advertise, Joined: time.Now().UTC(), Key: pki.Format(cfg.Identity.Signer.PublicKey())}
	if err := r.correct(ctx, &report, nil); err != nil || o.DryRun {
		return report, err
	}
	return report, consensus.Create(filepath.Join(cfg.DataDir, "record"), s, consensus.Peer{Name: cfg.Name, Address: cfg.Advertise}, cfg.Log)
}

// allCoordinatorsGone refuses if a coordinator of the backup answers, or is silent and not vouched for. The one whose
// address the new coordinator has needs no word.
func (r *rebuilding) allCoordinatorsGone(ctx context.Context, address string) error {
	var missing []string
	for _, m := range node.Sorted(r.state.Members) {
		silent, err := r.ask(ctx, pki.Coordinator(m.Name), m.Address, members.SelfPath, nil, &api.ClusterStatus{})
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case !silent || err != nil:
			return errs.New(errs.Refused, "a coordinator answers at %s, the address of %s, and its record is newer than any backup", m.Address, m.Name).
				WithNext("if it has lost its majority, use drover cluster rebuild on it; else stop it first")
		case m.Address != address && !slices.Contains(r.Off, m.Name):
			missing = append(missing, m.Name)
		}
	}
	return unvouched("coordinators", missing)
}

// unwrap opens the keys that hosts store with their restore points, and those of the points that they are about to take.
// It skips those of another recovery key.
func unwrap(key *recoverykey.Key, surveys map[string]workerapi.Survey) map[string]record.Unwrapped {
	if key == nil {
		return nil
	}
	type stored struct {
		workerapi.KeptPoints
		wrapped []recoverykey.Wrapped
	}
	var all []stored
	for _, host := range slices.Sorted(maps.Keys(surveys)) {
		for _, kept := range surveys[host].Points {
			all = append(all, stored{kept, surveys[host].Wrapped[kept.Workload]})
		}
		for _, st := range surveys[host].Workloads {
			if wrapped, taking := surveys[host].Taking[st.Name]; taking {
				next := workerapi.KeptPoints{Workload: st.Name, Epoch: st.Epoch, Number: math.MaxUint64} // after all of its epoch
				all = append(all, stored{next, []recoverykey.Wrapped{wrapped}})
			}
		}
	}
	slices.SortStableFunc(all, func(a, b stored) int { return b.Compare(a.KeptPoints) })
	wrapped := map[string][]recoverykey.Wrapped{}
	for _, s := range all {
		wrapped[s.Workload] = append(wrapped[s.Workload], s.wrapped...)
	}
	found := map[string]record.Unwrapped{}
	for name, some := range wrapped {
		if c, err := key.Unwrap(name, some...); err == nil {
			u := record.Unwrapped{Keys: c.Keys}
			if json.Unmarshal(c.Protection, &u.Protection) != nil {
				u.Protection = nil
			}
			found[name] = u
		}
	}
	return found
}
