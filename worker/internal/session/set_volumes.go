package session

import (
	"context"
	"time"

	"drover/internal/errs"
	"drover/internal/wait"
	"drover/worker/internal/files/volumes"
	"drover/worker/internal/tree"
)

// A session waits at most matesTime for those of its set to be opened on this host, and looks every matesPause.
const matesTime, matesPause = time.Minute, 5 * time.Millisecond

// findCompany returns the members with which the tree has volumes in common, or nil.
func (s *session) findCompany(ctx context.Context) (*volumes.Common, error) {
	own := volumes.MemberOf(s.req.Spec, s.req.Migration)
	if len(own.Dirs) == 0 {
		return nil, nil //nolint:nilnil // it has nothing in common
	}
	ctx, cancel := context.WithTimeout(ctx, matesTime)
	defer cancel()
	var others []volumes.Member
	for _, id := range s.req.With {
		if !wait.Until(ctx, matesPause, func() bool {
			mate, err := s.host.find(id)
			if err == nil {
				others = append(others, volumes.MemberOf(mate.req.Spec, id))
			}
			return err == nil
		}) {
			return nil, errs.New(errs.Timeout, "migration %s of its set has not begun on %s: %w", id, s.host.cfg.Host, ctx.Err()).WithNext("migrate again")
		}
	}
	return volumes.NewCommon(own, others), nil
}

// joinCompany divides the volumes that the tree has in common among the members.
func (s *source) joinCompany(ctx context.Context) error {
	c, err := s.findCompany(ctx)
	if s.inCompany = c != nil; !s.inCompany {
		return err
	}
	return s.tree.Files().ShareVolumes(ctx, c)
}

// meetDumped waits until no member's dump changes the tree's files any more. CRIU makes links to deleted files.
func (s *source) meetDumped(ctx context.Context) error {
	if !s.inCompany {
		s.set.Bring(allDumped, nil)
		return nil
	}
	defer s.awaitVerdict(ctx)
	return s.meet(ctx, allDumped)
}

// makeReservation calls Reserve, in the tree's company if it has one.
func (t *target) makeReservation(ctx context.Context) (tree.Reservation, error) {
	c, err := t.findCompany(ctx)
	if err != nil {
		return nil, err
	}
	t.inCompany = c != nil
	return t.host.cfg.Trees.Reserve(ctx, t.req.Inventory, t.req.Epoch, t.req.Migration, c)
}
