package move

import (
	"context"
	"io"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
	"drover/worker/attached"
)

// Attached moves the start files and jobs of workloads. Package worker/attached documents the methods.
type Attached interface {
	Jobs(name string) []string
	PauseJobs(ctx context.Context, name string, id migration.ID, waits func(note string)) error
	Send(ctx context.Context, name string, id migration.ID, conn io.ReadWriter) (*attached.SentBundle, error)
	Receive(ctx context.Context, name string, id migration.ID, conn io.ReadWriter) error
}

const (
	// askAttached is the first byte on a file channel that carries start files and jobs.
	askAttached = 0xfc
	// attachedHolds is how long the rounds may take before the start files are sent once more.
	attachedHolds = 5 * time.Second
)

// sendAttached has the target install the workload's start files.
func (f *fileSender) sendAttached(ctx context.Context) error {
	a := f.s.host.cfg.Attached
	req := f.s.req
	if a == nil || len(req.Inventory.Attached) == 0 {
		return nil
	}
	err := f.onAttachedChannel(ctx, func(conn io.ReadWriter) (err error) {
		f.startFiles, err = a.Send(ctx, req.Spec.Name, req.Migration, conn)
		return err
	})
	f.attachedAt = time.Now()
	return err
}

// sendChangedStartFiles sends the start files once more if they have changed. The tree no longer runs.
func (f *fileSender) sendChangedStartFiles(ctx context.Context) error {
	if f.startFiles == nil {
		return nil
	}
	begun := time.Now()
	defer func() { f.pause.spent("its start files", time.Since(begun)) }()
	if changed, err := f.startFiles.Refresh(); err != nil || !changed {
		return err
	}
	return f.onAttachedChannel(ctx, f.startFiles.Send)
}

// onAttachedChannel calls send with a new channel to answerAttached.
func (f *fileSender) onAttachedChannel(ctx context.Context, send func(io.ReadWriter) error) error {
	conn, err := f.dial(ctx)
	if err == nil {
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { conn.Close() })()
		if _, err = conn.Write([]byte{askAttached}); err == nil {
			err = send(conn)
		}
	}
	return errs.Wrap(err, "send the start files and jobs to %s", f.s.req.Target.Host)
}

// handOverIsDue reports whether handOver has anything to do before the freeze.
func (f *fileSender) handOverIsDue() bool { return f.attachedAreDue() || f.firewallIsDue() }

func (f *fileSender) attachedAreDue() bool {
	return !f.attachedAt.IsZero() && (time.Since(f.attachedAt) > attachedHolds || len(f.s.host.cfg.Attached.Jobs(f.s.req.Spec.Name)) > 0)
}

// handOver switches the workload's jobs off, waits for those that run, and sends them and the start files for the last
// time before the pause. It calls waits before it waits for a job. Once that is done, it checks the firewall.
func (f *fileSender) handOver(ctx context.Context, waits func()) error {
	if !f.attachedAreDue() {
		return f.checkFirewall(ctx)
	}
	began := time.Now().UTC()
	err := f.s.host.cfg.Attached.PauseJobs(ctx, f.s.req.Spec.Name, f.s.req.Migration, func(note string) {
		waits()
		why := reason.New(reason.WaitsForJob, "%s", note).WithCommand("to give the move up: drover abort %s", f.s.req.Spec.Name)
		why.Since = began
		f.s.publish(note, func(st *workerapi.SessionState) { st.Progress.Waits = why })
	})
	f.s.publishProgress(func(p *workerapi.Progress) { p.Waits = reason.Reason{} })
	if err == nil {
		err = f.sendAttached(ctx)
	}
	f.attachedAt = time.Time{}
	return err
}

// answerAttached serves a channel that onAttachedChannel has opened.
func (t *target) answerAttached(ctx context.Context, conn io.ReadWriter) error {
	if t.host.cfg.Attached == nil || t.req.DryRun {
		return errs.New(errs.Invalid, "migration %s takes no start files", t.req.Migration)
	}
	return t.host.cfg.Attached.Receive(ctx, t.req.Spec.Name, t.req.Migration, conn)
}
