package execwire

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"time"

	"drover/internal/errs"
)

// hangUpTime is how long a client that hangs up waits for the command's end.
const hangUpTime = 5 * time.Second

// Streams are what a client connects a command to.
type Streams struct {
	In       io.Reader // nil is empty
	Out, Err io.Writer
	Sizes    <-chan Size // changes of the terminal; may be nil
	// Started, if not nil, is called before any input is read. Its error ends the command.
	Started func() error
}

// Attach connects s to the command at the other end of conn, and returns its exit code. The code is 0 with an error
// unless the program could not be executed. If ctx ends or s fails, Attach ends the command, and waits briefly for that.
// It closes conn, but may leave a call of s.In.Read under way.
func Attach(ctx context.Context, conn io.ReadWriteCloser, s Streams) (code int, err error) {
	defer conn.Close()
	if s.Started != nil {
		if err := s.Started(); err != nil {
			return 0, err
		}
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	c := &client{framer: &framer{conn: conn}, room: make(chan struct{}, window), fail: fail}
	ended := make(chan ending, 1)
	go func() { ended <- c.receive(s) }()
	go c.send(ctx, s.In)
	go c.resize(ctx, s.Sizes)
	select {
	case e := <-ended:
		if ctx.Err() == nil {
			return e.Code, e.err()
		}
	case <-ctx.Done():
		go c.write(hangUp, nil) //nolint:errcheck // closing the stream says the same
		select {
		case <-ended:
		case <-time.After(hangUpTime):
		}
	}
	return 0, context.Cause(ctx)
}

func (e ending) err() error {
	if e.Error == "" {
		return nil
	}
	return &errs.Error{Kind: errs.KindNamed(e.Kind), Msg: e.Error, Next: e.Next}
}

type client struct {
	*framer
	room chan struct{} // has a token for each frame of input on its way
	fail context.CancelCauseFunc
}

// receive passes the output on until the command has ended.
func (c *client) receive(s Streams) (e ending) {
	outputs := map[kind]io.Writer{stdout: s.Out, stderr: s.Err}
	for {
		k, data, err := c.read()
		if err == nil && k == exit {
			if err = json.Unmarshal(data, &e); err == nil {
				return e
			}
		}
		switch {
		case err != nil:
			return ending{
				Error: "the connection was lost, which ends the command: " + err.Error(), Kind: errs.Unavailable.String(),
				Next: "drover health says whether a host or a coordinator has failed",
			}
		case k == credit && len(c.room) > 0:
			<-c.room
		case outputs[k] != nil:
			if _, err := outputs[k].Write(data); err != nil {
				c.fail(err)
				delete(outputs, k)
			}
		}
	}
}

// send passes the input on. If reading it fails, the command never sees its end, and so cannot take a part for the whole.
func (c *client) send(ctx context.Context, in io.Reader) {
	buf := make([]byte, maxData)
	for in != nil {
		n, err := in.Read(buf)
		if n > 0 {
			select {
			case c.room <- struct{}{}:
			case <-ctx.Done():
				return
			}
			if c.write(input, buf[:n]) != nil {
				return
			}
		}
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			c.fail(err)
			return
		}
	}
	_ = c.write(inputEnd, nil) // receive reports a lost connection
}

func (c *client) resize(ctx context.Context, sizes <-chan Size) {
	for {
		select {
		case size := <-sizes:
			_ = c.writeJSON(resize, size) // receive reports a lost connection
		case <-ctx.Done():
			return
		}
	}
}
