package conns

import (
	"context"
	"errors"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/linux/osfile"
)

// ForecastsKey is the key in engine.RestoreRequest.Inherit for a socket on which a restore gets the lists of a Lister, while it
// waits for its images. Each message has a file with one list. One byte answers when its copies are built.
const ForecastsKey = "forecasts"

// Topic says what a forecast lists. It is the byte of its message.
type Topic byte

// The topics.
const (
	Connections Topic = iota // an encoded image.Carried
	Rings                    // a list of iouring.Ring, in JSON
)

// Forecasts is the sending end of such a socket.
type Forecasts struct{ conn *net.UnixConn }

// NewForecasts returns both ends. The caller closes them.
func NewForecasts() (f Forecasts, theirs *os.File, err error) {
	ours, theirs, err := osfile.SocketPair(unix.SOCK_SEQPACKET, ForecastsKey)
	if err != nil {
		return f, nil, err
	}
	defer ours.Close()
	conn, err := net.FileConn(ours)
	if err != nil {
		return f, nil, errors.Join(err, theirs.Close())
	}
	return Forecasts{conn.(*net.UnixConn)}, theirs, nil
}

// Close implements io.Closer.
func (f Forecasts) Close() error { return f.conn.Close() }

// Send passes a list on, and waits for the answer. If ctx ends first, the Forecasts are unusable.
func (f Forecasts) Send(ctx context.Context, of Topic, list []byte) error {
	defer context.AfterFunc(ctx, func() { _ = f.conn.SetDeadline(time.Unix(1, 0)) })() // it may be closed
	file, err := osfile.InMemory(ForecastsKey)
	if err != nil {
		return err
	}
	defer file.Close()
	if _, err := file.Write(list); err != nil {
		return err
	}
	if err := osfile.SendFiles(f.conn, []byte{byte(of)}, file); err != nil {
		return err
	}
	_, err = osfile.ReadMessage(f.conn, make([]byte, 1))
	return err
}

// ServeForecasts calls build for each list that arrives on a socket. stop ends that, and waits for a call that has begun.
// socket may be nil.
func ServeForecasts(socket *os.File, build func(of Topic, list *os.File)) (stop func()) {
	if socket == nil {
		return func() {}
	}
	conn, err := net.FileConn(socket)
	c, isUnix := conn.(*net.UnixConn)
	if err != nil || !isUnix {
		return func() {}
	}
	over := make(chan struct{})
	go func() {
		defer close(over)
		for {
			topic := make([]byte, 1)
			p, err := osfile.ReceiveFDs(c, topic, 1)
			if err != nil || len(p.FDs) == 0 {
				return
			}
			files := p.Files()
			build(Topic(topic[0]), files[0])
			osfile.CloseAll(files)
			_, _ = c.Write([]byte{0}) // the sender may have gone
		}
	}()
	return func() {
		c.Close()
		<-over
	}
}
