package api

import (
	"path"
	"strings"
	"time"

	"drover/internal/crypto/keyring"
	"drover/internal/errs"
)

// PointRef names a point, and has its key.
type PointRef struct {
	Target string         `json:"target,omitempty"` // "" for a point on the host that is asked
	Dir    string         `json:"dir"`              // Point.Dir
	Key    keyring.Secret `json:"key,omitempty"`
}

// FilesQuery asks for the files at a path, as the workload saw it.
type FilesQuery struct {
	Path      string `json:"path"`
	Recursive bool   `json:"recursive,omitempty"` // list all that is below a directory
	Copy      bool   `json:"copy,omitempty"`      // send a tar stream instead of a list, as Copy does
}

// Check validates the query.
func (q FilesQuery) Check() error {
	if !path.IsAbs(q.Path) || len(q.Path) > maxPath || strings.Contains(q.Path, "\x00") {
		return errs.New(errs.Invalid, "%.100q is no absolute path", q.Path)
	}
	return nil
}

// FilesPiece is a part of the answer to a FilesQuery.
type FilesPiece struct {
	Files []PointFile `json:"files,omitempty"`
	Tar   []byte      `json:"tar,omitempty"`
	// Skipped names something that a copy leaves out, because it is no file, directory or link.
	Skipped string `json:"skipped,omitempty"`
}

// PointFile is a name in a restore point.
type PointFile struct {
	Path     string    `json:"path"`
	Mode     string    `json:"mode"` // as ls -l prints it
	UID      int       `json:"uid"`
	GID      int       `json:"gid"`
	Size     int64     `json:"size"`
	Modified time.Time `json:"modified,omitzero"`
	Link     string    `json:"link,omitempty"`
}
