package move

import (
	"context"
	"fmt"
	"io"
	"net"
	"time"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/wait"
	"drover/transfer/link"
	workerapi "drover/worker/api"
	"drover/worker/attached"
	"drover/worker/files/mirror"
	"drover/worker/service"
)

// fileSender copies the tree's files to the target in passes, each of which sends what has changed since the last. Before
// the first pass it settles with the target what needs sending, over file channels (ask, wanted.go, container.go).
type fileSender struct {
	s     *session
	tree  *service.Source
	out   *outgoing
	pacer *pacer
	pause *pauseTimer

	asked chan struct{} // closed when the target has listed the files that it has; nil if it was not asked
	// attachedAt is when the start files were sent. It is zero if they need not be sent again before the pause.
	attachedAt time.Time
	firewallAt time.Time            // when the rounds began; zero once the firewall needs no check
	startFiles *attached.SentBundle // nil if none were sent
}

// dial opens a file channel to the target. Each channel carries one request.
func (f *fileSender) dial(ctx context.Context) (net.Conn, error) {
	return f.s.host.cfg.Dial(ctx, link.ChannelFiles, f.s.req.Target, transferOf(f.s.req), f.s.req.Permit)
}

// leastDigests is the memory that a file pass may always use for digests. It covers 2 GiB of files.
const leastDigests = 8 << 20

// ask starts asking which of the tree's files the target already has. It runs while the memory is being sent.
func (f *fileSender) ask(ctx context.Context) {
	if f.s.req.DryRun {
		return
	}
	f.asked = make(chan struct{})
	go func() {
		defer close(f.asked)
		conn, err := f.dial(ctx)
		if err != nil {
			f.s.log.Info("cannot ask the target which files it has", "reason", err)
			return
		}
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { conn.Close() })()
		has, err := f.tree.Ask(ctx, f.reserveDigests, conn)
		f.s.host.memory.Repay(f.s.req.Migration)
		if err != nil {
			f.s.log.Warn("the target has not said which files it has", "error", err)
		} else if has > 0 {
			f.s.publish(fmt.Sprintf("%s already has %d MB of the files", f.s.req.Target.Host, has/1e6), func(*workerapi.SessionState) {})
		}
	}()
}

// awaitAsk waits until the goroutine that ask has started, if any, has ended.
func (f *fileSender) awaitAsk() {
	if f.asked != nil {
		<-f.asked
	}
}

// reserveDigests grants memory for digests of files.
func (f *fileSender) reserveDigests(need int64) int64 {
	return f.s.host.memory.Lend(f.s.req.Migration, leastDigests, need)
}

// send sends what has changed in the tree's files.
func (f *fileSender) send(ctx context.Context, pass mirror.PassOptions) (FilesCost, error) {
	if f.asked != nil {
		if err := wait.On(ctx, f.asked); err != nil {
			return FilesCost{}, err
		}
	}
	m := f.tree
	if pass.When == mirror.Running {
		if _, err := m.Tmpfs(); err != nil {
			return FilesCost{}, err
		}
	}
	pass.Lend = f.reserveDigests
	defer f.s.host.memory.Repay(f.s.req.Migration)
	begun := time.Now()
	var found mirror.Found
	out := waiter{pacer: f.pacer}
	err := f.out.changes(func(w io.Writer) (err error) {
		out.Writer = w
		found, err = m.Mirror(ctx, pass, &out)
		return err
	})
	took := time.Since(begun)
	if found.NoEvents != nil {
		f.s.log.Info("large files are read whole when they change", "why", found.NoEvents)
	}
	if found.Scanned != nil {
		f.s.log.Info("every pass looks at all files of a volume", "why", found.Scanned)
	}
	if pass.When != mirror.Running {
		f.pause.spent("the file "+found.Longest.Path, found.Longest.Took)
		f.s.log.Info("files of the frozen tree sent", "looked", found.Looked, "sent", found.Sent, "took", took, "longest", found.Longest.Path)
	}
	return FilesCost{
		Sent: found.Sent, Took: took, Look: max(0, took-out.took-found.Listening), Paced: out.paced, Listening: found.Listening,
		Longest: found.Longest.Path, LongestTook: found.Longest.Took,
	}, err
}

// sendLast sends the last changes of a tree that has not run since a time.
func (f *fileSender) sendLast(ctx context.Context, when mirror.When, since time.Time) error {
	if _, err := f.send(ctx, mirror.PassOptions{When: when, Last: true, Since: since}); err != nil {
		return errs.Wrap(err, "carry files")
	}
	return f.sendChangedStartFiles(ctx)
}

// sameTmpfs fails the dump if the frozen tree's tmpfs mounts differ from those in the dump's options.
func (f *fileSender) sameTmpfs() error {
	changed, err := f.tree.Tmpfs()
	if err == nil && changed {
		err = errs.New(errs.Failed, "the service has mounted or unmounted a tmpfs just now: %w", engine.ErrMoment).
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
