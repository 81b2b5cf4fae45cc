package session

import (
	"context"
	"fmt"
	"io"
	"time"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/wait"
	"drover/transfer/link"
	workerapi "drover/worker/api"
	"drover/worker/internal/files/mirror"
	"drover/worker/internal/session/cutover"
	"drover/worker/internal/tree"
)

// mirrored returns the tree as a Mirrored if the target accepts partial file changes. Older targets get changed files
// whole.
func (s *source) mirrored() (tree.SourceFiles, bool) {
	m := s.tree.Files()
	return m, m.Features().Changes && s.out.Features()&takesChanges != 0
}

// leastDigests is the memory that a file pass may always use for digests. It covers 2 GiB of files.
const leastDigests = 8 << 20

// ask starts asking which of the tree's files the target already has. It runs while the memory is being sent.
func (s *source) ask(ctx context.Context) {
	asker, ok := s.mirrored()
	if !ok || !asker.Features().Reuse || s.req.DryRun || s.out.Features()&tellsFiles == 0 {
		return
	}
	s.asked = make(chan struct{})
	go func() {
		defer close(s.asked)
		conn, err := s.host.cfg.Dial(ctx, link.ChannelFiles, s.req.Target, transferOf(s.req), s.req.Permit)
		if err != nil {
			s.log.Info("cannot ask the target which files it has", "reason", err)
			return
		}
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { conn.Close() })()
		has, err := asker.Ask(ctx, s.lendDigests, conn)
		s.host.memory.Repay(s.req.Migration)
		if err != nil {
			s.log.Warn("the target has not said which files it has", "error", err)
		} else if has > 0 {
			s.publish(fmt.Sprintf("%s already has %d MB of the files", s.req.Target.Host, has/1e6), func(*workerapi.SessionState) {})
		}
	}()
}

// lendDigests grants memory for digests of files.
func (s *source) lendDigests(need int64) int64 {
	return s.host.memory.Lend(s.req.Migration, leastDigests, need)
}

// carry sends what has changed in the tree's files.
func (s *source) carry(ctx context.Context, look mirror.PassOptions) (cutover.Files, error) {
	if s.asked != nil {
		if err := wait.On(ctx, s.asked); err != nil {
			return cutover.Files{}, err
		}
	}
	m, ok := s.mirrored()
	if !ok {
		return cutover.Files{}, s.tree.Files().Carry(ctx, s.out.carry)
	}
	if look.When == mirror.Running {
		if _, err := s.tmpfs(m); err != nil {
			return cutover.Files{}, err
		}
	}
	look.Lend = s.lendDigests
	defer s.host.memory.Repay(s.req.Migration)
	begun := time.Now()
	var found mirror.Found
	out := waiter{pacer: &s.pacer}
	err := s.out.changes(func(w io.Writer) (err error) {
		out.Writer = w
		found, err = m.Mirror(ctx, look, &out)
		return err
	})
	took := time.Since(begun)
	if found.NoEvents != nil {
		s.log.Info("large files are read whole when they change", "why", found.NoEvents)
	}
	if found.Scanned != nil {
		s.log.Info("every pass looks at all files of a volume", "why", found.Scanned)
	}
	if look.When != mirror.Running {
		s.spent("the file "+found.Longest.Path, found.Longest.Took)
		s.log.Info("files of the frozen tree sent", "looked", found.Looked, "sent", found.Sent, "took", took, "longest", found.Longest.Path)
	}
	return cutover.Files{
		Sent: found.Sent, Took: took, Look: max(0, took-out.took-found.Listening), Paced: out.paced, Listening: found.Listening,
		Longest: found.Longest.Path, LongestTook: found.Longest.Took,
	}, err
}

// tmpfs calls m.Tmpfs if the target accepts tmpfs files.
func (s *source) tmpfs(m tree.SourceFiles) (changed bool, err error) {
	if s.out.Features()&takesTmpfs == 0 {
		return false, nil
	}
	return m.Tmpfs()
}

// sameTmpfs fails the dump if the frozen tree's tmpfs mounts differ from those in the dump's options.
func (s *source) sameTmpfs() error {
	m, ok := s.mirrored()
	if !ok {
		return nil
	}
	changed, err := s.tmpfs(m)
	if err == nil && changed {
		err = errs.New(errs.Failed, "the tree has mounted or unmounted a tmpfs just now: %w", engine.ErrMoment).
			WithNext("try again")
	}
	return err
}

// waiter paces writes, and adds up how long they take.
type waiter struct {
	io.Writer
	pacer *pacer
	took  time.Duration
	paced time.Duration // part of took
}

func (w *waiter) Write(b []byte) (int, error) {
	begun := time.Now()
	w.paced += w.pacer.wait()
	n, err := w.Writer.Write(b)
	w.took += time.Since(begun)
	return n, err
}
