package image

import "errors"

// The errors that callers tell apart. Package engine exports them under the same names.
var (
	ErrBadImage = errors.New("the images are torn or in an unknown format")
	ErrMoment   = errors.New("the service cannot be dumped at this moment") // a retry may succeed
)
