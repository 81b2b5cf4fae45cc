package move

import (
	"context"
	"io"

	"drover/internal/errs"
	"drover/transfer"
	workerapi "drover/worker/api"
)

// First bytes that select a request on a file channel; see also askWanted. The request of service.Source.Ask starts
// with its blocksum.Kind.
const (
	askImage   = 0xfe
	askRecords = 0xfd
)

type readWriter struct {
	io.Reader
	io.Writer
}

// sendImage sends a container's image unless the target has it.
func (f *fileSender) sendImage(ctx context.Context) error {
	return f.aboutContainer(ctx, askImage, func(conn io.ReadWriter) error {
		sent, err := f.tree.SendImage(ctx, readWriter{conn, transfer.Limit(ctx, conn, f.out.limiter)})
		if sent {
			f.s.publish("the container's image was sent to the target", func(*workerapi.SessionState) {})
		}
		return err
	})
}

// sendRecords makes the target's manager create the container and wait for its tree.
func (f *fileSender) sendRecords(ctx context.Context) error {
	return f.aboutContainer(ctx, askRecords, func(conn io.ReadWriter) error {
		return f.tree.SendRecords(ctx, conn)
	})
}

// aboutContainer opens a file channel to the target and runs talk on it. It does nothing unless the tree is a
// container.
func (f *fileSender) aboutContainer(ctx context.Context, about byte, talk func(io.ReadWriter) error) error {
	if !f.s.req.Spec.IsContainer() {
		return nil
	}
	conn, err := f.dial(ctx)
	if err == nil {
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { conn.Close() })()
		if _, err = conn.Write([]byte{about}); err == nil {
			err = talk(conn)
		}
	}
	return errs.Wrap(err, "prepare %s for the container", f.s.req.Target.Host)
}

// answerContainer serves a request made by aboutContainer.
func (t *target) answerContainer(ctx context.Context, about byte, conn io.ReadWriter) error {
	switch {
	case !t.req.Spec.IsContainer() || t.req.DryRun:
		return errs.New(errs.Invalid, "migration %s moves no container", t.req.Migration)
	case about == askImage:
		return t.reservation.TakeImage(ctx, conn)
	}
	return t.reservation.TakeRecords(ctx, conn)
}
