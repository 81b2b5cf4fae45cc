package repository

import (
	"context"
	"io/fs"
	"strings"
	"time"

	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// The files objects*.go store named, immutable byte strings in a directory or in an S3 bucket. Start with ObjectStore and
// OpenStore.

// ObjectStore holds objects. Names are relative paths with slashes. All methods may be called from several goroutines, and
// each sees what earlier calls have done.
type ObjectStore interface {
	// Put creates or replaces an object, whole or not at all. It is durable when Put returns.
	Put(ctx context.Context, name string, data []byte) error
	// Get returns size bytes from an offset, and fewer only where the object ends. It fails with fs.ErrNotExist if there
	// is no such object, and with ErrUnreadable if the store says that this object cannot be read.
	Get(ctx context.Context, name string, at, size int64) ([]byte, error)
	// List returns all objects below a directory, or all for "".
	List(ctx context.Context, dir string) ([]Object, error)
	// Delete removes an object, if it exists.
	Delete(ctx context.Context, name string) error
	// String returns the place as a person would write it.
	String() string
}

// Object is an entry of a list.
type Object struct {
	Name    string
	Size    int64
	Written time.Time // by the store's clock
	// Archived says that it is in a storage class whose objects can be read only for a while after a request to restore them.
	Archived bool
}

// OpenStore returns the store for what lies below dir at an off-site target. credentials is the file that describes this
// host's buckets. A target that is a directory must exist.
func OpenStore(target, dir, credentials string) (ObjectStore, error) {
	bucket, prefix, err := workerapi.SplitTarget(target)
	if err != nil {
		return nil, err
	}
	if bucket == "" {
		return openDir(prefix, dir)
	}
	return openBucket(bucket, strings.Trim(prefix+"/"+dir, "/"), credentials)
}

func checkName(name string) error {
	if !fs.ValidPath(name) || name == "." {
		return errs.New(errs.Invalid, "%q is no name of an object", name)
	}
	return nil
}
