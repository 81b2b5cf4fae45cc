package move

import (
	"time"

	"drover/internal/model/migration"
	"drover/worker/host/pace"
	"drover/worker/service"
)

// sourcePriority decides how hard copying competes with other programs for the CPU. The target follows the source.
type sourcePriority struct {
	s     *session
	tree  *service.Source
	out   *outgoing
	pacer *pacer

	current pace.Priority
	sentAt  time.Time // when the target was last told the priority
}

// ordinary returns the priority for ordinary rounds, in which the hosts' other programs come first.
func (p *sourcePriority) ordinary() pace.Priority {
	if p.s.req.Options.Policy == migration.MustMove {
		return pace.Pressing
	}
	return pace.Yielding
}

// set sets the priority on both hosts.
func (p *sourcePriority) set(to pace.Priority) error {
	p.current = to
	if !p.pacer.take(p.s.host.cfg.Nice, to, p.tree.Tree().Cgroup) {
		return nil
	}
	p.sentAt = time.Now()
	return p.out.tell(sourceStatus{Priority: &to})
}
