package image

import "drover/internal/model/migration"

// The errors that callers tell apart. Package engine exports them under the same names.
var (
	ErrBadImage = migration.ErrBadImage
	ErrMoment   = migration.ErrMoment // a retry may succeed
)
