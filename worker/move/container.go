package move

import (
	"context"
	"io"

	"drover/internal/errs"
	"drover/transfer"
	workerapi "drover/worker/api"
	"drover/worker/tree"
)

// First bytes that select a request on a file channel; see also askWanted. The request of tree.SourceFiles.Ask starts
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
	return f.aboutContainer(ctx, askImage, func(c tree.SourceContainer, conn io.ReadWriter) error {
		sent, err := c.SendImage(ctx, readWriter{conn, transfer.Limit(ctx, conn, f.out.limiter)})
		if sent {
			f.s.publish("the container's image was sent to the target", func(*workerapi.SessionState) {})
		}
		return err
	})
}

// sendRecords makes the target's manager create the container and wait for its tree.
func (f *fileSender) sendRecords(ctx context.Context) error {
	return f.aboutContainer(ctx, askRecords, func(c tree.SourceContainer, conn io.ReadWriter) error {
		return c.SendRecords(ctx, conn)
	})
}

// aboutContainer opens a file channel to the target and runs talk on it. It does nothing unless the tree is a
// container.
func (f *fileSender) aboutContainer(ctx context.Context, about byte, talk func(tree.SourceContainer, io.ReadWriter) error) error {
	c := f.tree.Container()
	if c == nil || !f.s.req.Spec.IsContainer() {
		return nil
	}
	conn, err := f.dial(ctx)
	if err == nil {
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { conn.Close() })()
		if _, err = conn.Write([]byte{about}); err == nil {
			err = talk(c, conn)
		}
	}
	return errs.Wrap(err, "prepare %s for the container", f.s.req.Target.Host)
}

// answerContainer serves a request made by aboutContainer.
func (t *target) answerContainer(ctx context.Context, about byte, conn io.ReadWriter) error {
	c := t.reservation.Container()
	switch {
	case c == nil || !t.req.Spec.IsContainer() || t.req.DryRun:
		return errs.New(errs.Invalid, "migration %s moves no container", t.req.Migration)
	case about == askImage:
		return c.TakeImage(ctx, conn)
	}
	return c.TakeRecords(ctx, conn)
}
