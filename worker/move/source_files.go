package move

import (
	"context"
	"fmt"
	"net"
	"time"

	"drover/internal/wait"
	"drover/transfer/link"
	workerapi "drover/worker/api"
	"drover/worker/attached"
	"drover/worker/capture"
	"drover/worker/service"
)

// fileSender does for the tree's files what a move needs besides the passes of its capture. Before the first pass it settles
// with the target what needs sending, over file channels (ask, wanted.go, container.go).
type fileSender struct {
	s       *session
	tree    *service.Source
	out     *outgoing
	capture *capture.Capture
	sink    *streamSink
	pause   *pauseTimer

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
		var has int64
		dirs, err := f.tree.Dirs()
		if err == nil {
			has, err = f.capture.Ask(ctx, dirs, conn)
		}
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

// roundOptions returns the options that the rounds of live and cold moves have in common.
func (f *fileSender) roundOptions(r *roundReporter) capture.RoundOptions {
	return capture.RoundOptions{
		Describe: r.describe,
		BeforeFiles: func(ctx context.Context) error {
			r.enter(readingFiles)
			if f.asked == nil {
				return nil
			}
			return wait.On(ctx, f.asked)
		},
	}
}

// sendLast sends the last changes of a tree that has not run since a time.
func (f *fileSender) sendLast(ctx context.Context, since time.Time) error {
	if err := f.capture.LastFiles(ctx, since); err != nil {
		return err
	}
	return f.sendChangedStartFiles(ctx)
}
