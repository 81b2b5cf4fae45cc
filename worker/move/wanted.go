package move

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"

	"drover/internal/errs"
	workerapi "drover/worker/api"
)

const (
	// askWanted is the first byte on a file channel with which the source asks what the target lacks.
	askWanted = 0xff
	// maxWanted limits the answer, in bytes.
	maxWanted = 16 << 20
)

// supply adds the programs and the root that the target lacks to the rounds.
func (f *fileSender) supply(ctx context.Context) error {
	if f.out.Features()&wantsFiles == 0 {
		return nil
	}
	w, err := f.wanted(ctx)
	if err != nil {
		return errs.Wrap(err, "ask %s which files it lacks", f.s.req.Target.Host)
	}
	for _, path := range w.Programs {
		if !slices.ContainsFunc(f.s.req.Inventory.Files, func(file workerapi.File) bool { return (file.Program || file.Lent) && file.Path == path }) {
			return errs.New(errs.Forbidden, "%s asks for %q, which is not one of the service's programs", f.s.req.Target.Host, path)
		}
	}
	switch {
	case w.Root && f.s.req.Inventory.Root == nil:
		return errs.New(errs.Forbidden, "%s asks for a root file system that is not part of the move", f.s.req.Target.Host)
	case w.Root:
		f.s.publish("sending the service's root file system too", func(*workerapi.SessionState) {})
	case len(w.Programs) > 0:
		f.s.publish(fmt.Sprintf("sending %d of the service's programs and libraries too", len(w.Programs)), func(*workerapi.SessionState) {})
	}
	return f.tree.Supply(ctx, w)
}

// wanted asks the target what it wants.
func (f *fileSender) wanted(ctx context.Context) (w workerapi.Wanted, err error) {
	conn, err := f.dial(ctx)
	if err != nil {
		return w, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if _, err = conn.Write([]byte{askWanted}); err == nil {
		err = json.NewDecoder(io.LimitReader(conn, maxWanted)).Decode(&w)
	}
	return w, err
}

// answerFiles serves one request on a file channel, selected by its first byte.
func (t *target) answerFiles(ctx context.Context, conn io.ReadWriter) error {
	in := bufio.NewReader(conn)
	if first, err := in.Peek(1); err == nil && first[0] == askWanted {
		return json.NewEncoder(conn).Encode(t.reservation.Wanted())
	}
	if first, err := in.Peek(1); err == nil && (first[0] == askImage || first[0] == askRecords) {
		about, _ := in.ReadByte() // cannot fail after Peek
		return t.answerContainer(ctx, about, readWriter{in, conn})
	}
	if first, err := in.Peek(1); err == nil && first[0] == askAttached {
		_, _ = in.Discard(1) // cannot fail after Peek
		return t.answerAttached(ctx, readWriter{in, conn})
	}
	if first, err := in.Peek(1); err == nil && first[0] == askLocal {
		_, _ = in.Discard(1) // cannot fail after Peek
		return t.reservation.TakeLocal(ctx, t.req.Inventory, readWriter{in, conn})
	}
	return t.reservation.Tell(ctx, readWriter{in, conn})
}
