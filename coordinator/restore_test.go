package coordinator

import (
	"bytes"
	"encoding/json"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/crypto/keyring"
	"drover/internal/crypto/recoverykey"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

func TestARestoredRecordLearnsTheKeysOfPointsThatAreUnderWay(t *testing.T) {
	key := must(recoverykey.New())(t)
	wrap := func(name string, keys keyring.Secret, every time.Duration) recoverykey.Wrapped {
		protection := must(json.Marshal(api.Protection{Every: every}))(t)
		return must(key.Public().Wrap(recoverykey.Contents{Workload: name, Keys: keys, Protection: protection}))(t)
	}
	old, first := keyring.NewSecret(), keyring.NewSecret()
	rotated := keyring.NewSecret().With(old)
	found := unwrap(&key, map[string]workerapi.Survey{
		"former": {
			Workloads: []workload.Status{{Name: "db", Epoch: 1}},
			Taking:    map[string]recoverykey.Wrapped{"db": wrap("db", old, time.Hour)},
		},
		"keeper": {
			Points:  []workerapi.KeptPoints{{Workload: "db", Epoch: 2, Number: 9, Newest: time.Now()}},
			Wrapped: map[string][]recoverykey.Wrapped{"db": {wrap("db", old, time.Minute)}},
		},
		"owner": {
			Workloads: []workload.Status{{Name: "db", Epoch: 2}, {Name: "web", Epoch: 1}},
			Taking:    map[string]recoverykey.Wrapped{"db": wrap("db", rotated, time.Second), "web": wrap("web", first, time.Second)},
		},
	})
	for name, keys := range map[string]keyring.Secret{"db": rotated, "web": first} {
		if got := found[name]; !bytes.Equal(got.Keys, keys) || got.Protection.Every != time.Second {
			t.Errorf("%s has %d keys and the protection %+v", name, got.Keys.Count(), got.Protection)
		}
	}
}
