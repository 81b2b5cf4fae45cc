package node

import (
	"context"
	"fmt"
	"net"
	"strings"
	"time"

	"drover/internal/errs"
)

// Limits on what another machine says, in bytes.
const (
	MaxAddress = 255
	MaxText    = 1 << 10
)

// Short cuts a long text.
func Short(s string) string {
	if len(s) <= MaxText {
		return s
	}
	return strings.ToValidUTF8(s[:MaxText], "") + "…"
}

// ValidAddress checks a daemon's address.
func ValidAddress(address string) error {
	if _, port, err := net.SplitHostPort(address); err != nil || port == "" || len(address) > MaxAddress {
		return errs.New(errs.Invalid, "address %.100q is not of the form host:port", address)
	}
	return nil
}

// ConnectWithin is the time limit for connecting to a silent machine. A new attempt starts every PingEvery, because
// packets may be lost.
const (
	ConnectWithin = 500 * time.Millisecond
	PingEvery     = 100 * time.Millisecond
)

// TakesConnections reports whether any of several attempts to connect to address succeeds in time.
func (n *Node) TakesConnections(ctx context.Context, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, ConnectWithin)
	defer cancel()
	taken := make(chan struct{}, ConnectWithin/PingEvery+1)
	tick := time.NewTicker(PingEvery)
	defer tick.Stop()
	for {
		go func() {
			if conn, err := n.Dial(ctx, address); err == nil {
				conn.Close()
				taken <- struct{}{}
			}
		}()
		select {
		case <-taken:
			return true
		case <-ctx.Done():
			return false
		case <-tick.C:
		}
	}
}

// Listed joins names with commas. It shows at most five, followed by a count of the rest.
func Listed(names []string) string {
	const most = 5
	if len(names) <= most {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d others", strings.Join(names[:most], ", "), len(names)-most)
}

// AskWithin bounds how long a host may take to answer before it is called silent.
const AskWithin = 3 * time.Second

// Unsure reports whether a failed call may have taken effect.
func Unsure(err error) bool {
	k := errs.KindOf(err)
	return k == errs.Unavailable || k == errs.Timeout || k == errs.Aborted
}
