package session

import (
	"context"
	"io"

	"drover/internal/errs"
	"drover/transfer"
	"drover/transfer/link"
	workerapi "drover/worker/api"
	"drover/worker/tree"
)

// First bytes on a channel for files, beside askWanted. The question of a tree.Asker begins with its blocksum.Kind.
const (
	askImage   = 0xfe
	askRecords = 0xfd
)

type readWriter struct {
	io.Reader
	io.Writer
}

// sendImage sees that the target has the image of a container.
func (s *source) sendImage(ctx context.Context) error {
	return s.aboutContainer(ctx, askImage, func(c tree.SourceContainer, conn io.ReadWriter) error {
		sent, err := c.SendImage(ctx, readWriter{conn, transfer.Limit(ctx, conn, s.out.limiter)})
		if sent {
			s.publish("its image has come along", func(*workerapi.SessionState) {})
		}
		return err
	})
}

// sendRecords has the target's manager set a container up and wait for its tree.
func (s *source) sendRecords(ctx context.Context) error {
	return s.aboutContainer(ctx, askRecords, func(c tree.SourceContainer, conn io.ReadWriter) error {
		return c.SendRecords(ctx, conn)
	})
}

// aboutContainer opens a channel to the target for talk, if the tree is a container.
func (s *source) aboutContainer(ctx context.Context, about byte, talk func(tree.SourceContainer, io.ReadWriter) error) error {
	c, ok := s.lent.(tree.SourceContainer)
	if !ok || !s.req.Spec.IsContainer() {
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
	if err != nil {
		return errs.New(errs.KindOf(err), "prepare %s for the container: %w", s.req.Target.Host, err)
	}
	return nil
}

// answerContainer is the other end of aboutContainer.
func (t *target) answerContainer(ctx context.Context, about byte, conn io.ReadWriter) error {
	c, ok := t.reservation.(tree.ContainerReservation)
	switch {
	case !ok || !t.req.Spec.IsContainer() || t.req.DryRun:
		return errs.New(errs.Invalid, "migration %s moves no container", t.req.Migration)
	case about == askImage:
		return c.TakeImage(ctx, conn)
	}
	return c.TakeRecords(ctx, conn)
}
