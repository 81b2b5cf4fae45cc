package record

import (
	"maps"
	"slices"

	"drover/internal/crypto/keyring"
	"drover/internal/crypto/recoverykey"
	"drover/internal/errs"
)

// RecoveryKeySet sets the public half of the recovery key.
type RecoveryKeySet struct {
	Key     recoverykey.Public `json:"key"`
	Replace bool               `json:"replace,omitempty"` // else it is refused if there is another
	Apart   bool               `json:"apart,omitempty"`   // see State.RecoveryKeyApart
}

func (RecoveryKeySet) kind() Type        { return TypeRecoveryKey }
func (k RecoveryKeySet) subject() string { return string(k.Key) }

func (k RecoveryKeySet) apply(s *State, _ meta) error {
	if err := k.Key.Check(); err != nil {
		return err
	}
	if s.RecoveryKey != "" && s.RecoveryKey != k.Key && !k.Replace {
		return conflict("the cluster has another recovery key, %s", s.RecoveryKey).
			WithNext("add --replace; keep the old key as long as its backups and restore points")
	}
	s.RecoveryKeyApart = k.Apart || s.RecoveryKeyApart && s.RecoveryKey == k.Key
	s.RecoveryKey = k.Key
	return nil
}

// PointsKeysRotate gives workloads new keys for their next restore points. Each keeps its earlier keys for the points
// that exist. A workload that has no key, or is gone, is skipped.
type PointsKeysRotate struct {
	Keys map[string]keyring.Secret `json:"keys"` // by workload
}

func (PointsKeysRotate) kind() Type { return TypePointsKeysRotate }

func (r PointsKeysRotate) subject() string {
	if len(r.Keys) != 1 {
		return ""
	}
	return slices.Collect(maps.Keys(r.Keys))[0]
}

func (r PointsKeysRotate) apply(s *State, _ meta) error {
	var all []Workload
	for _, name := range slices.Sorted(maps.Keys(r.Keys)) {
		w, key := s.Workloads[name], r.Keys[name]
		switch {
		case len(key) != keyring.SecretSize:
			return errs.New(errs.Invalid, "a key of %d bytes", len(key))
		case w.PointsKey.Count() >= keyring.MaxKeys:
			return errs.New(errs.Refused, "the restore points of %s have had %d keys, which is the limit", name, keyring.MaxKeys).
				WithNext("name the other services")
		case w.PointsKey != nil:
			w.PointsKey = key.With(w.PointsKey)
			all = append(all, w)
		}
	}
	for _, w := range all {
		s.put(w)
	}
	return nil
}
