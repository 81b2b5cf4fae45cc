package cluster

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/url"
	"regexp"
)

// Page starts `drover web` on the first coordinator's host and forwards the connections that l accepts to it, like ssh
// -L. It returns the page's URL at l's address. The caller closes l. `drover web` runs until the test bed is closed.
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

// forward relays a connection to an address on the member's host, until either side closes it.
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
