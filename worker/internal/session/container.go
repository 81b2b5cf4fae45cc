package session

import (
	"context"
	"io"

	"drover/internal/errs"
	"drover/transfer"
	"drover/transfer/link"
	workerapi "drover/worker/api"
	"drover/worker/internal/tree"
)

// First bytes that select a request on a file channel; see also askWanted. A tree.Asker's request starts with its
// blocksum.Kind.
const (
	askImage   = 0xfe
	askRecords = 0xfd
)

type readWriter struct {
	io.Reader
	io.Writer
}

// sendImage sends a container's image unless the target has it.
func (s *source) sendImage(ctx context.Context) error {
	return s.aboutContainer(ctx, askImage, func(c tree.SourceContainer, conn io.ReadWriter) error {
		sent, err := c.SendImage(ctx, readWriter{conn, transfer.Limit(ctx, conn, s.out.limiter)})
		if sent {
			s.publish("the container's image was sent to the target", func(*workerapi.SessionState) {})
		}
		return err
	})
}

// sendRecords makes the target's manager create the container and wait for its tree.
func (s *source) sendRecords(ctx context.Context) error {
	return s.aboutContainer(ctx, askRecords, func(c tree.SourceContainer, conn io.ReadWriter) error {
		return c.SendRecords(ctx, conn)
	})
}

// aboutContainer opens a file channel to the target and runs talk on it. It does nothing unless the tree is a
// container.
func (s *source) aboutContainer(ctx context.Context, about byte, talk func(tree.SourceContainer, io.ReadWriter) error) error {
	c := s.tree.Container()
	if c == nil || !s.req.Spec.Traits().Recreated {
		return nil
	}
	conn, err := s.host.cfg.Dial(ctx, link.ChannelFiles, s.req.Target, transferOf(s.req), s.req.Permit)
	if err == nil {
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { conn.Close() })()
		if _, err = conn.Write([]byte{about}); err == nil {
			err = talk(c, conn)
		}
	}
	return errs.Wrap(err, "prepare %s for the container", s.req.Target.Host)
}

// answerContainer serves a request made by aboutContainer.
func (t *target) answerContainer(ctx context.Context, about byte, conn io.ReadWriter) error {
	c := t.reservation.Container()
	switch {
	case c == nil || !t.req.Spec.Traits().Recreated || t.req.DryRun:
		return errs.New(errs.Invalid, "migration %s moves no container", t.req.Migration)
	case about == askImage:
		return c.TakeImage(ctx, conn)
	}
	return c.TakeRecords(ctx, conn)
}
