package barrier

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/host/mounts"
)

// ErrOtherInstant says that the points of members with a volume in common do not fit together.
var ErrOtherInstant = errors.New("their restore points are of different instants")

// copyOf is a directory that a member's point has.
type copyOf struct {
	member, dir string
	instant     time.Time
	filesOnly   bool
}

// Divide settles which member brings the files of each volume that several have in common. dirs are the member's own, and
// instant is that of its point. Its processes, unless filesOnly, need files of that very instant.
func (m *RestoreMember) Divide(ctx context.Context, dirs []string, instant time.Time, filesOnly bool) error {
	if m == nil {
		return nil
	}
	var own []copyOf
	for _, dir := range dirs {
		own = append(own, copyOf{m.name, dir, instant, filesOnly})
	}
	all, err := PoolInRestore(ctx, m, claimed, own)
	if err != nil {
		return err
	}
	for _, c := range slices.Concat(all...) {
		if !c.filesOnly {
			m.inUse = append(m.inUse, c.dir)
		}
	}
	for _, c := range own {
		switch from := supplier(slices.Concat(all...), c.dir); {
		case from.member == m.name:
		case from.instant.Before(instant):
			return errs.New(errs.Conflict, "its volume %s lies in an older one of %s: %w", c.dir, from.member, ErrOtherInstant).
				WithNext("drover list points %s; name a point that both have with --point", m.name)
		case from.instant.After(instant) && !filesOnly:
			return workerapi.Unrestorable(errs.New(errs.Conflict, "%s has newer files in their volume %s: %w", from.member, c.dir, ErrOtherInstant))
		default:
			m.awaited = append(m.awaited, c.dir)
		}
	}
	return nil
}

// supplier returns the copy from which dir gets its files: the outermost that contains it, and of those the newest.
func supplier(all []copyOf, dir string) copyOf {
	all = slices.DeleteFunc(all, func(c copyOf) bool { return !mounts.Below(c.dir, dir) })
	return slices.MinFunc(all, func(a, b copyOf) int {
		return cmp.Or(len(a.dir)-len(b.dir), b.instant.Compare(a.instant), cmp.Compare(a.member, b.member))
	})
}

// Awaits reports whether another member brings the files of one of this member's volumes.
func (m *RestoreMember) Awaits(dir string) bool {
	return m != nil && slices.Contains(m.awaited, filepath.Clean(dir))
}

// InUse returns the volumes of the members whose processes are restored.
func (m *RestoreMember) InUse() []string {
	if m == nil {
		return nil
	}
	return m.inUse
}
