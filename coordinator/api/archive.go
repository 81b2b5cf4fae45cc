package api

import (
	"time"

	"drover/internal/crypto/keyring"
	workerapi "drover/worker/api"
)

// PointChoice selects one restore point of a workload.
type PointChoice struct {
	Point   time.Time `json:"point,omitzero"`    // the newest at or before it; zero for the newest
	Offsite bool      `json:"offsite,omitempty"` // only at the target of its protection
	From    string    `json:"from,omitempty"`    // only at this off-site target
	// Keys are the point keys that the caller has decrypted with the recovery key. If they are empty, the workload must
	// be in the record.
	Keys keyring.Secret `json:"keys,omitempty"`
}

// Check validates the choice.
func (c PointChoice) Check() (err error) {
	if c.From != "" {
		_, _, err = workerapi.SplitTarget(c.From)
	}
	if err == nil && len(c.Keys) > 0 {
		err = c.Keys.Check()
	}
	return err
}

// FetchRequest asks for an off-site point on a host.
type FetchRequest struct {
	PointChoice
	To string `json:"to,omitempty" drover:"host"` // "" is the host with most free memory that reaches the target
}

// Fetching is the progress of a fetch.
type Fetching struct {
	Point Point `json:"point"`
	workerapi.Copied
}

// VerifyingOffsite is the progress of reading a workload's off-site points.
type VerifyingOffsite struct {
	Host string `json:"host"` // that reads them
	workerapi.Copied
	Points []Point `json:"points,omitempty"` // at the end
}

// FilesRequest asks for files of a point.
type FilesRequest struct {
	PointChoice
	workerapi.FilesQuery
}

// FilesPiece is a part of the answer to a FilesRequest.
type FilesPiece struct {
	Point *Point `json:"point,omitempty"`
	workerapi.FilesPiece
}

// OffsiteHealth sums up the off-site copies of all workloads that should have one.
type OffsiteHealth struct {
	Workloads int `json:"workloads"`
	// Oldest names the workload whose off-site copy is the most out of date. Newest is the time of that workload's newest
	// off-site point, or zero if it has none.
	Oldest string    `json:"oldest"`
	Newest time.Time `json:"newest,omitzero"`
}
