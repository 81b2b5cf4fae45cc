package migration

import "errors"

// The errors of dumps and restores that callers tell apart. Packages engine and image, of which neither may import the
// other, export them under the same names.
var (
	ErrBadImage = errors.New("the images are torn or in an unknown format")
	ErrMoment   = errors.New("the service cannot be dumped at this moment") // a retry may succeed
)
