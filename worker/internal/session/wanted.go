package session

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"

	"drover/internal/errs"
	"drover/transfer/link"
	workerapi "drover/worker/api"
)

const (
	// askWanted is the first byte on a file channel with which the source asks what the target lacks.
	askWanted = 0xff
	// mostWanted limits the answer, in bytes.
	mostWanted = 16 << 20
)

// supply adds the programs and the root that the target lacks to the rounds.
func (s *source) supply(ctx context.Context) error {
	supplier := s.tree.Files()
	if !supplier.Features().Supply || s.out.Features()&wantsFiles == 0 {
		return nil
	}
	w, err := s.wanted(ctx)
	if err != nil {
		return errs.Wrap(err, "ask %s which files it lacks", s.req.Target.Host)
	}
	for _, path := range w.Programs {
		if !slices.ContainsFunc(s.req.Inventory.Files, func(f workerapi.File) bool { return (f.Program || f.Lent) && f.Path == path }) {
			return errs.New(errs.Forbidden, "%s asks for %q, which is not one of the tree's programs", s.req.Target.Host, path)
		}
	}
	switch {
	case w.Root && s.req.Inventory.Root == nil:
		return errs.New(errs.Forbidden, "%s asks for a root file system that is not part of the move", s.req.Target.Host)
	case w.Root:
		s.publish("sending the tree's root file system too", func(*workerapi.SessionState) {})
	case len(w.Programs) > 0:
		s.publish(fmt.Sprintf("sending %d of the tree's programs and libraries too", len(w.Programs)), func(*workerapi.SessionState) {})
	}
	return supplier.Supply(ctx, w)
}

// wanted asks the target what it wants.
func (s *source) wanted(ctx context.Context) (w workerapi.Wanted, err error) {
	conn, err := s.host.cfg.Dial(ctx, link.ChannelFiles, s.req.Target, transferOf(s.req), s.req.Permit)
	if err != nil {
		return w, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if _, err = conn.Write([]byte{askWanted}); err == nil {
		err = json.NewDecoder(io.LimitReader(conn, mostWanted)).Decode(&w)
	}
	return w, err
}

// answerFiles serves one request on a file channel, selected by its first byte.
func (t *target) answerFiles(ctx context.Context, conn io.ReadWriter) error {
	in := bufio.NewReader(conn)
	if first, err := in.Peek(1); err == nil && first[0] == askWanted {
		return json.NewEncoder(conn).Encode(t.reservation.Files().Wanted())
	}
	if first, err := in.Peek(1); err == nil && (first[0] == askImage || first[0] == askRecords) {
		about, _ := in.ReadByte() // cannot fail after Peek
		return t.answerContainer(ctx, about, readWriter{in, conn})
	}
	return t.reservation.Files().Tell(ctx, readWriter{in, conn})
}
