package snapshot

import (
	"context"
	"slices"

	"drover/engine/image"
	"drover/engine/track"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/worker/records"
)

// A workload that CRIU cannot dump gets restore points without processes. They are taken like others, by an engine that
// only freezes the tree and a tracker that finds no memory.

// NewFilePoints is NewPoints for a workload whose points have only its files, for a reason.
func NewFilePoints(s Subject, why string, thawed func(context.Context) (context.Context, func())) (*Points, error) {
	s.Engine = s.Host.Keeper(s.Record.Spec.Name).Freezer()
	p, err := NewPoints(s, noMemory{}, thawed)
	if err == nil {
		p.filesOnly = true
		p.undumpable = why
		p.Capture.Tmpfs = nil
	}
	return p, err
}

// FilesOnly reports whether the points have no processes.
func (p *Points) FilesOnly() bool { return p.filesOnly }

// noMemory is the track.Tracker of a tree whose memory is not saved.
type noMemory struct{}

func (noMemory) Name() string { return "none" }
func (noMemory) Close() error { return nil }

func (noMemory) Round(context.Context, func(image.Space, uint64, []byte) error) (track.RoundStats, error) {
	return track.RoundStats{}, nil
}

// whyFilesOnly returns what the tree's manager or the doctor has said against a dump, or "".
func (c *saver) whyFilesOnly() string {
	if saved := c.whole.setup.Container; saved != nil {
		return saved.Needs.FilesOnly
	}
	return c.undumpable
}

// checkKind fails if the capture is to have processes that cannot be dumped, or the other way round. The next restore point
// is then of the right kind.
func (c *saver) checkKind() error {
	switch why := c.whyFilesOnly(); {
	case why != "" && !c.filesOnly:
		return errs.New(errs.Refused, "%s", why).WithNext("drover protect %s saves its files without its processes", c.Record.Spec.Name)
	case why == "" && c.filesOnly:
		return errs.New(errs.Conflict, "its processes can be saved by now: the point is taken again")
	}
	return nil
}

// notedPids returns Manifest.Pids for a running tree.
func notedPids(r records.Record) (all []int) {
	for _, pid := range r.Pids() {
		all = append(all, pid, proc.InnerPid(pid))
	}
	return slices.Compact(all)
}
