package main

import (
	"testing"

	"drover/internal/crypto/keyring"
	"drover/internal/crypto/recoverykey"
	workerapi "drover/worker/api"
)

func TestTheKeysOfLaterOffsitePointsAreFoundWhateverTheirTimes(t *testing.T) {
	key, err := recoverykey.New()
	if err != nil {
		t.Fatal(err)
	}
	first := keyring.NewSecret()
	rotated, stranger := keyring.NewSecret().With(first), keyring.NewSecret()
	var all []workerapi.OffsitePoint
	for i, keys := range []keyring.Secret{first, stranger, rotated} {
		wrapped, err := key.Public().Wrap(recoverykey.Contents{Workload: "db", Keys: keys})
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, workerapi.OffsitePoint{Point: workerapi.Point{Number: uint64(i + 1)}, Key: string(keys.Newest()), Wrapped: wrapped})
	}
	f := fromFlags{key: &key}
	if got := f.withLaterKeys(recoverykey.Contents{Workload: "db", Keys: first}, all[0], all); string(got.Keys) != string(rotated) {
		t.Errorf("it has %d keys, and not those of the rotation", got.Keys.Count())
	}
}
