package keeper

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/model/migration"
)

// Client is the worker's handle on one keeper, and an engine.Engine whose CRIU runs in that keeper. Each call opens a
// new connection, so a replaced keeper is found automatically.
type Client struct {
	Dir Dir
	// Binary is drover's executable, for the keeper and the filler; "" is the running one.
	Binary string
	// FailedLog is where CRIU's log of the last failed dump or restore is kept, or "". Its directory holds only such logs.
	FailedLog string
	// Move is the migration for whose source the client acts, or "". Only such a client can end that migration's dump.
	Move migration.ID
}

// answerTime is how long a keeper may take to report the result of a cancelled call.
const answerTime = 10 * time.Second

// State returns the tree's state.
func (c *Client) State(ctx context.Context) (State, error) {
	var s State
	err := c.call(ctx, opState, nil, nil, &s)
	return s, err
}

// Wait returns when the tree has ended.
func (c *Client) Wait(ctx context.Context) (State, error) {
	var s State
	err := c.call(ctx, opWait, nil, nil, &s)
	if err == nil && !s.Exited {
		err = errs.New(errs.Unavailable, "the keeper stopped waiting")
	}
	return s, err
}

// Start starts the tree in the network namespace netns, or in the host's if that is nil. The caller still owns netns.
func (c *Client) Start(ctx context.Context, l Launch, netns *os.File) (State, error) {
	var files []*os.File
	if netns != nil {
		files = append(files, netns)
	}
	var s State
	err := c.call(ctx, opStart, startBody{Launch: l, NetNS: netns != nil}, files, &s)
	return s, err
}

// Watch makes the keeper watch an existing tree. birth is the result of Birth, or 0 to skip that check.
func (c *Client) Watch(ctx context.Context, pid int, birth uint64) error {
	return c.call(ctx, opWatch, watchBody{Pid: pid, Birth: birth}, nil, nil)
}

// Quit ends the keeper; a living tree is reparented to the host's init. A keeper with an active hold refuses.
func (c *Client) Quit(ctx context.Context) error { return c.call(ctx, opQuit, nil, nil, nil) }

// connect connects to the keeper and returns its greeting. Without a keeper it fails with
// errs.Unavailable.
func (c *Client) connect(ctx context.Context) (conn *net.UnixConn, g greeting, err error) {
	d, err := os.OpenFile(string(c.Dir), unix.O_PATH|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, g, errs.New(errs.Unavailable, "there is no keeper in %s: %w", c.Dir, err)
	}
	defer d.Close()
	conn, err = net.DialUnix("unixpacket", nil, &net.UnixAddr{Net: "unixpacket", Name: through(d, filepath.Base(c.Dir.socket()))})
	if err != nil {
		return nil, g, errs.New(errs.Unavailable, "the keeper in %s does not answer: %w", c.Dir, err)
	}
	end := time.Now().Add(greetTime)
	if dl, ok := ctx.Deadline(); ok && dl.Before(end) {
		end = dl
	}
	_ = conn.SetReadDeadline(end)
	files, err := receive(conn, &g)
	osfile.CloseAll(files)
	if err == nil && g.Version != version {
		err = errs.New(errs.Unavailable, "the keeper of %s speaks version %d, this worker %d", g.Workload, g.Version, version).
			WithNext("run the worker it was started by to move or stop the service")
	}
	if err != nil {
		conn.Close()
		return nil, g, errs.New(errs.Unavailable, "the keeper in %s sent no greeting: %w", c.Dir, err)
	}
	_ = conn.SetReadDeadline(time.Time{})
	return conn, g, nil
}

func (c *Client) call(ctx context.Context, op string, body any, files []*os.File, result any) error {
	return c.callAsking(ctx, op, body, files, nil, result)
}

// callback handles the keeper's callbacks during a call. early is answer.Early.
type callback func(ctx context.Context, early bool) (any, error)

// callAsking makes one call. asked handles the keeper's callbacks; nil just acknowledges them.
func (c *Client) callAsking(ctx context.Context, op string, body any, files []*os.File, asked callback, result any) error {
	conn, g, err := c.connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	if g.Format < oldestCapable && needsCapableKeeper(op) {
		return errTooOld(g.Workload)
	}
	b, err := json.Marshal(body)
	if err != nil {
		return err
	}
	r := request{Op: op, Body: b, Move: c.Move}
	if err := send(conn, r, files...); err != nil {
		return errs.New(errs.Unavailable, "ask the keeper to %s: %w", op, err)
	}
	// Cancel with a message instead of disconnecting, so that the keeper still reports the result.
	stop := context.AfterFunc(ctx, func() {
		_ = send(conn, request{Op: opCancel})
		_ = conn.SetReadDeadline(time.Now().Add(answerTime))
	})
	defer stop()
	answered := func(error) {} // no callback yet
	for {
		var a answer
		got, err := receive(conn, &a)
		osfile.CloseAll(got)
		if err == nil && a.Asks {
			answered(nil)
			answered = answering(ctx, conn, asked, a.Early)
			continue
		}
		err = outcome(ctx, op, a, err, result)
		answered(err)
		return err
	}
}

// outcome turns a call's final answer a, or its transport error err, into the result.
func outcome(ctx context.Context, op string, a answer, err error, result any) error {
	switch {
	case err != nil && ctx.Err() != nil && errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf("the keeper did not stop its %s in time: %w", op, ctx.Err())
	case err != nil:
		return errs.New(errs.Unavailable, "the keeper went away during %s: %w", op, errors.Join(err, engine.ErrLost))
	case a.Error != nil:
		return a.Error.err()
	case result == nil:
		return nil
	}
	return json.Unmarshal(a.Body, result)
}

// answering handles the keeper's callback in the background, because the call may fail meanwhile. end cancels the
// handler with the call's result and waits for it.
func answering(ctx context.Context, conn *net.UnixConn, asked callback, early bool) (end func(how error)) {
	ctx, cancel := context.WithCancelCause(ctx)
	over := make(chan struct{})
	go func() {
		defer close(over)
		reply(ctx, conn, asked, early)
	}()
	return func(how error) {
		cancel(how)
		<-over
	}
}

// reply runs the callback and sends its result.
func reply(ctx context.Context, conn *net.UnixConn, asked callback, early bool) {
	var said answer
	if asked != nil {
		body, err := asked(ctx, early)
		if err == nil {
			said.Body, err = json.Marshal(body)
		}
		said.Error = toWire(err)
	}
	if b, err := json.Marshal(said); err == nil {
		_ = send(conn, request{Op: opReply, Body: b}) // if the keeper is gone, the call fails anyway
	}
}
