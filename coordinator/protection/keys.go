package protection

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/crypto/keyring"
	"drover/internal/crypto/recoverykey"
	workerapi "drover/worker/api"
)

// addKeys adds the workload's encryption keys to p, an order to take points. If the cluster has a recovery key, it also
// adds a copy of the keys that is encrypted for the recovery key.
func (pr *Protector) addKeys(ctx context.Context, a Action, p *workerapi.Protection) (err error) {
	if p.Key, err = pr.pointsKey(ctx, a.Workload); err != nil {
		return err
	}
	c := recoverykey.Contents{Workload: a.Workload, Keys: p.Key}
	pr.node.Read(func(s *record.State) {
		p.RecoveryKey = s.RecoveryKey
		c.Labels = maps.Clone(s.Workloads[a.Workload].Labels)
		maps.DeleteFunc(c.Labels, func(key, _ string) bool {
			return key != api.SetLabel && key != api.ProjectLabel && key != api.HostAddressLabel
		})
		c.Protection, err = json.Marshal(s.Workloads[a.Workload].Protection)
	})
	if err == nil && p.RecoveryKey != "" {
		p.Wraps = hex.EncodeToString(a.Order.Wraps[:])
		p.Wrapped, err = p.RecoveryKey.Wrap(c)
	}
	return err
}

// RotatePointKeys gives the named workloads, or all, new keys for their next restore points, and returns their names.
func (pr *Protector) RotatePointKeys(ctx context.Context, names []string) ([]string, error) {
	if err := pr.node.Fresh(ctx); err != nil {
		return nil, err
	}
	now := pr.node.View()
	if len(names) == 0 {
		names = slices.Collect(maps.Keys(now.Workloads))
	}
	keys := map[string]keyring.Secret{}
	for _, name := range names {
		w, err := node.Find(now.Workloads, "service", name, "drover list")
		if err != nil {
			return nil, err
		}
		if w.PointsKey != nil {
			keys[name] = keyring.NewSecret()
		}
	}
	if len(keys) == 0 {
		return []string{}, nil
	}
	return slices.Sorted(maps.Keys(keys)), pr.node.Record(ctx, record.PointsKeysRotate{Keys: keys})
}
