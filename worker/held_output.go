package worker

import (
	"errors"

	"drover/internal/crypto/keyring"
	"drover/internal/errs"
)

// errNotNewest says that a newer restore point has arrived after the one that was to be resumed.
var errNotNewest = errors.New("it is no longer the newest")

// withPoint is like points.Store.With, but path may also be the Resume path of a workerapi.Point, in which case f's
// argument resume is true. It returns the directory under which the point was listed.
func (a *Agent) withPoint(name, path string, key keyring.Secret, f func(at string, resume bool) error) (dir string, release func(), err error) {
	for range 3 { // the store may exchange its two copies between Resolve and With
		dir, resume, err := a.pointStore.Resolve(name, path)
		if err != nil {
			return "", nil, err
		}
		release, err := a.pointStore.With(dir, key, func(at string) error {
			if resume && !a.pointStore.HasNewest(name, at) {
				return errNotNewest
			}
			return f(at, resume)
		})
		if !errors.Is(err, errNotNewest) {
			return dir, release, err
		}
	}
	return "", nil, errs.New(errs.Conflict, "restore points of %s still arrive", name).
		WithNext("see that its host is off, and try again")
}
