package agent

import (
	"errors"

	"drover/internal/crypto/atrest"
	"drover/internal/errs"
)

// errNotNewest says that a point that was to be resumed has been followed by another.
var errNotNewest = errors.New("it is no longer the newest")

// withPoint is points.Store.With for a path that may be a Point.Resume. It tells f whether it is, and returns the
// directory under which the point was listed.
func (a *Agent) withPoint(name, path string, key atrest.Secret, f func(at string, resume bool) error) (dir string, release func(), err error) {
	for range 3 { // the store may exchange its two copies between Resolve and With
		dir, resume, err := a.kept.Resolve(name, path)
		if err != nil {
			return "", nil, err
		}
		release, err := a.kept.With(dir, key, func(at string) error {
			if resume && !a.kept.HasNewest(name, at) {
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
