package services

import (
	"context"
	"fmt"
	"io"
	"maps"
	"sync"
	"time"

	"drover/coordinator/fleet"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

const (
	// logRetry is how long a follower waits before it asks the owner again, unless the record changes.
	logRetry = 200 * time.Millisecond
	// logSilence is how long a follower gets no output from any host before it is told why.
	logSilence = 5 * time.Second
	// logRest is how long a host may take to give the rest of the output of a tree that has left.
	logRest = 5 * time.Second
	// clockSkew is by how much a host's clock may differ from a coordinator's.
	clockSkew = 10 * time.Second
)

// Logs copies the output from the owner. With Follow it goes on with the next owner when the workload moves.
func (l *Services) Logs(ctx context.Context, name string, opts workerapi.LogOptions, w io.Writer) error {
	rec, err := l.node.Workload(name)
	if err != nil {
		return err
	}
	if opts.Follow {
		f := &logFollower{Services: l, opts: opts, out: w, pieces: opts.Pieces, on: rec, begun: len(opts.From) > 0, heard: time.Now()}
		f.opts.Pieces, f.opts.From = true, maps.Clone(opts.From)
		return f.run(ctx)
	}
	h, err := l.node.Host(rec.Owner)
	if err != nil {
		return err
	}
	return l.fleet.Worker(h).Logs(ctx, name, opts, w)
}

// logFollower copies a workload's output from whichever host has the workload. It continues if this coordinator loses
// the leadership.
type logFollower struct {
	*Services
	out    io.Writer
	pieces bool                 // out takes framed workerapi.Piece values, including notes
	opts   workerapi.LogOptions // From is how far each stream has been copied
	on     record.Workload      // the workload as recorded when its current owner was chosen as the source
	left   departure
	begun  bool      // some host has answered
	heard  time.Time // no host has answered since
	warned bool
}

// departure is a move of a workload that happened while a client was following its output.
type departure struct {
	migration migration.ID
	from      map[string]int64 // where the source's output ended
}

// run copies until the workload has ended or ctx is done.
func (f *logFollower) run(ctx context.Context) error {
	for {
		answered, err := f.copy(ctx)
		if answered {
			f.begun, f.heard, f.warned = true, time.Now(), false
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		now, gone := f.node.Workload(f.on.Name)
		switch {
		case gone != nil || now.First != f.on.First: // it was removed
			return err
		case f.displaced(now):
			if err := f.moveTo(ctx, now); err != nil {
				return err
			}
			continue
		case now.Migration == "" && now.Before == nil:
			if over, err := f.over(ctx, now, err); over {
				return err
			}
		}
		if err := f.wait(ctx, now, err); err != nil {
			return err
		}
	}
}

// displaced reports whether the workload has a new owner, or was recovered on the same host. A recovery counts only
// once its tree is known to run, because it may still fail.
func (f *logFollower) displaced(now record.Workload) bool {
	return now.Before == nil && (now.Owner != f.on.Owner || f.recovered(now))
}

func (f *logFollower) recovered(now record.Workload) bool {
	r, before := now.Recovery.Stands(), f.on.Recovery.Stands()
	return r != nil && (before == nil || before.Epoch < r.Epoch)
}

// copy copies output from the current owner until the owner ends the stream or the workload changes hosts. It reports
// whether the owner sent anything.
func (f *logFollower) copy(ctx context.Context) (answered bool, err error) {
	h, err := f.node.Host(f.on.Owner)
	if err != nil {
		return false, err
	}
	if now, err := f.node.Workload(f.on.Name); err == nil && now.Before != nil {
		return false, errs.New(errs.Unavailable, "it is being started")
	}
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer func() { cancel(); watching.Wait() }()
	watching.Go(func() {
		defer cancel()
		for {
			changed := f.node.Changed()
			if now, err := f.node.Workload(f.on.Name); err != nil || f.displaced(now) {
				return
			}
			select {
			case <-changed:
			case <-ctx.Done():
				return
			}
		}
	})
	err = f.fleet.Worker(h).Logs(ctx, f.on.Name, f.opts, &workerapi.PieceReader{Got: func(p workerapi.Piece) error {
		answered = true
		return f.got(p)
	}})
	return answered, err
}

// got forwards a piece and notes the offset of its end.
func (f *logFollower) got(p workerapi.Piece) error {
	if err := f.write(p); err != nil {
		return err
	}
	if f.opts.From == nil {
		f.opts.From = map[string]int64{}
	}
	f.opts.From[p.Stream] = p.At + int64(len(p.Data))
	return nil
}

func (f *logFollower) write(p workerapi.Piece) error {
	if f.pieces {
		return workerapi.WritePiece(f.out, p)
	}
	if p.Stream == "" || len(p.Data) == 0 {
		return nil
	}
	_, err := f.out.Write(p.Data)
	return err
}

func (f *logFollower) note(format string, args ...any) error {
	return f.write(workerapi.Piece{Data: fmt.Appendf(nil, format, args...)})
}

// moveTo switches to the workload's current owner, and chooses the offset at which to continue.
func (f *logFollower) moveTo(ctx context.Context, now record.Workload) error {
	before, recovered := f.on, f.recovered(now)
	f.on = now
	by := f.movedBy(now)
	switch {
	case recovered: // what was written after the point is not there, and what was written in the last second before it may come twice
		return f.beginAt(now.Recovery.Stands().Point, "%s was recovered on %s", now.Name, now.Owner)
	case by.ID == "":
		return f.beginAt(now.Since.Add(-clockSkew), "%s was started on %s, and no longer runs on %s", now.Name, now.Owner, before.Owner)
	case by.Verdict() == migration.Reclaim:
		if f.left.migration == by.ID {
			f.opts.From = f.left.from
		}
		return f.note("%s was taken back from %s: the output of %s goes on from where it was moved", now.Name, before.Owner, now.Owner)
	}
	f.copyRest(ctx, before)
	f.left = departure{by.ID, maps.Clone(f.opts.From)}
	return nil
}

// beginAt makes the next request ask for the output written since t, and sends the reader a note with the reason.
func (f *logFollower) beginAt(t time.Time, why string, args ...any) error {
	f.opts.From, f.opts.Tail, f.opts.Since = nil, 0, t
	return f.note("%s: its output goes on from %s", fmt.Sprintf(why, args...), t.Format(time.RFC3339))
}

// movedBy returns the migration that gave a workload to its present owner, or back to it; none if it came there in another way.
func (l *Services) movedBy(w record.Workload) (by record.Migration) {
	l.node.Read(func(s *record.State) {
		for _, m := range s.Migrations {
			if m.Workload == w.Name && (m.Verdict() == migration.Commit && m.Target == w.Owner && m.Epoch+1 == w.Epoch ||
				m.Verdict() == migration.Reclaim && m.Source == w.Owner && m.Epoch+2 == w.Epoch) {
				by = m
			}
		}
	})
	return by
}

// copyRest copies the remaining output from the host that the workload has left, where the tree no longer runs. A
// failure loses nothing, because the target has that output too.
func (f *logFollower) copyRest(ctx context.Context, on record.Workload) {
	h, err := f.node.Host(on.Owner)
	if err != nil || len(f.opts.From) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, logRest)
	defer cancel()
	opts := f.opts
	opts.Follow = false
	if err := f.fleet.Worker(h).Logs(ctx, on.Name, opts, &workerapi.PieceReader{Got: f.got}); err != nil {
		f.node.Log.Debug("the rest of a workload's output comes from its new host", "workload", on.Name, "host", on.Owner, "error", err)
	}
}

// over reports whether following is finished after a stream ended with err, and the error to return. It is finished if
// the tree has ended on that host, or the host refuses.
func (f *logFollower) over(ctx context.Context, now record.Workload, err error) (bool, error) {
	if err != nil {
		return !f.begun || errs.KindOf(err) != errs.Unavailable, err
	}
	over := !now.Active()
	if st, err := f.fleet.StatusOn(ctx, now.Owner, now.Name); err == nil {
		over = fleet.Ended(st.State) && !st.End.Restarts()
		if st.State == workload.Lost && over {
			return true, f.note("%s was lost when its host %s went down; drover show %s says more", now.Name, now.Owner, now.Name)
		}
	}
	return over, nil
}

// wait waits until the next attempt. If no host has answered for too long, it sends a note, or returns an error to a
// reader that takes no notes.
func (f *logFollower) wait(ctx context.Context, now record.Workload, err error) error {
	changed := f.node.Changed()
	if !f.warned && time.Since(f.heard) > logSilence {
		why := errs.New(errs.Unavailable, "no output of %s comes from %s", now.Name, now.Owner).WithNext("drover show %s", now.Name)
		if err != nil {
			why = errs.New(errs.Unavailable, "no output of %s comes from %s: %w", now.Name, now.Owner, err).WithNext("drover show %s", now.Name)
		}
		if !f.pieces {
			return why
		}
		f.warned = true
		if err := f.note("%s; it is asked again until ctrl-C", why); err != nil {
			return err
		}
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-changed:
	case <-time.After(logRetry):
	}
	return nil
}
