package api

import (
	"time"

	"drover/internal/crypto/keyring"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

// The bodies of calls whose parameters are not one of the package's own types.
type (
	startCall struct {
		Spec  workload.Spec   `json:"spec"`
		Epoch migration.Epoch `json:"epoch"`
	}
	stopCall struct {
		Signal int           `json:"signal"`
		Grace  time.Duration `json:"grace_ns"`
	}
	forceCall struct {
		Force bool `json:"force"`
	}
	epochCall struct {
		Epoch migration.Epoch `json:"epoch"`
	}
	copyCall struct {
		Epoch     migration.Epoch `json:"epoch"`
		KeepFiles bool            `json:"keep_files,omitempty"`
	}
	imageCall struct {
		Dir   string               `json:"dir"`
		Final migration.FinalState `json:"final_state,omitempty"`
		Epoch migration.Epoch      `json:"epoch,omitempty"`
		Key   keyring.Secret       `json:"key,omitempty"`
	}
	verdictCall struct {
		Verdict migration.Verdict `json:"verdict,omitempty"`
		Epoch   migration.Epoch   `json:"epoch"`
	}
	bandwidthCall struct {
		BytesPerSecond int64 `json:"bytes_per_second"`
	}
)
