package move

import (
	"context"
	"encoding/hex"
	"errors"
	"net"

	"drover/internal/errs"
	"drover/transfer"
	workerapi "drover/worker/api"
	"drover/worker/move/rules"
)

// channel is a page channel that the source has opened.
type channel struct {
	net.Conn
	ended chan error // the result of serving it
}

// servePages passes a page channel to receive and waits until it has been served. Channels may overlap or follow each
// other; the stream protocol determines which replaces which.
func (t *target) servePages(ctx context.Context, conn net.Conn) error {
	if st := t.state(); st.Step != workerapi.StepOpen {
		return errs.New(errs.Conflict, "migration %s of %s accepts pages only while it is open; it is %s", st.Migration, st.Workload, st.Step)
	}
	ch := &channel{conn, make(chan error, 1)}
	for next := t.channels; ; {
		select {
		case next <- ch:
			next = nil
		case err := <-ch.ended:
			return err
		case <-t.worked:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// tellFiles tells the source which files are here already, until the copy is complete or given up.
func (t *target) tellFiles(ctx context.Context, conn net.Conn) error {
	if t.reservation == nil || t.state().Step != workerapi.StepOpen {
		return errs.New(errs.Conflict, "migration %s takes no files", t.req.Migration)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-t.copied:
			cancel()
		case <-ctx.Done():
		}
		conn.Close()
	}()
	return t.answerFiles(ctx, conn)
}

// receive reads pages and files until the copy is complete and the digests match. After a lost connection it waits for
// the source to reconnect and resume.
func (t *target) receive(ctx context.Context, stream *transfer.Receiver, in *incoming) error {
	type outcome struct {
		got transfer.Result
		err error
	}
	served := make(chan outcome)
	over := make(chan struct{})
	defer close(over)
	for {
		var end outcome
		select {
		case ch := <-t.channels:
			go func() {
				got, err := stream.Serve(ctx, pacedConn{ch, &t.pacer})
				ch.ended <- err
				select {
				case served <- outcome{got, err}:
				case <-over:
				}
			}()
			continue
		case end = <-served:
		case <-ctx.Done():
			return ctx.Err()
		}
		if errors.Is(end.err, transfer.ErrLost) && ctx.Err() == nil {
			t.publish("lost a connection to the source: "+end.err.Error(), func(*workerapi.SessionState) {})
			continue
		}
		if end.err != nil {
			return errs.New(errs.KindOf(end.err), "receive %s from %s: %w", t.req.Spec.Name, t.req.Source.Host, end.err)
		}
		if n := int64(end.got.Spilled); n > 0 {
			t.log.Info("part of the store is on a disk", "bytes", n*transfer.PageSize, "of", int64(end.got.Slots)*transfer.PageSize)
		}
		t.frozeAt = in.since
		t.update(func(*rules.Session) { t.digest = hex.EncodeToString(end.got.Root[:]) })
		return nil
	}
}
