package cluster

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/url"
	"regexp"
)

// Page runs drover web on the operator's host, and passes the connections of l on to it, as ssh -L does. It returns the
// page's address at l. The caller closes l; the program ends with the bed.
func (c *Cluster) Page(ctx context.Context, l net.Listener, args ...string) (string, error) {
	h := c.Coordinators[0]
	_, port, _ := net.SplitHostPort(l.Addr().String())
	d, err := h.Start(ctx, "web-"+port, append([]string{program, "web"}, args...))
	if err != nil {
		return "", err
	}
	var printed []string
	if err := c.await(ctx, "the page's address", func() (bool, error) {
		printed = regexp.MustCompile(`(http://\S+)\n`).FindStringSubmatch(d.Log())
		return printed != nil, nil
	}); err != nil {
		return "", fmt.Errorf("%w: %s", err, d.Log())
	}
	u, err := url.Parse(printed[1])
	if err != nil {
		return "", err
	}
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go h.forward(ctx, conn, u.Host)
		}
	}()
	return "http://" + l.Addr().String() + u.Path, nil
}

// forward joins a connection to an address on the member's host, until either side hangs up.
func (m *Member) forward(ctx context.Context, near net.Conn, address string) {
	defer near.Close()
	far, err := m.Dial(ctx, "tcp", address)
	if err != nil {
		return
	}
	go func() {
		defer far.Close()
		_, _ = io.Copy(far, near)
	}()
	_, _ = io.Copy(near, far)
}
