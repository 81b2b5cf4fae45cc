package views

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"syscall"
	"time"

	"drover/internal/errs"
)

// Listen listens at IP:PORT, localhost:PORT or :PORT. With onlyLoopback it refuses addresses that other machines reach.
func Listen(address string, onlyLoopback bool) (net.Listener, error) {
	host, port, err := net.SplitHostPort(address)
	if host == "localhost" {
		host = "127.0.0.1"
	}
	ip, badIP := netip.ParseAddr(host)
	if _, badPort := strconv.ParseUint(port, 10, 16); err != nil || badPort != nil || badIP != nil && host != "" {
		return nil, errs.New(errs.Invalid, "--listen %q is not an IP address with a port", address).
			WithNext("write it as 127.0.0.1:PORT")
	}
	if onlyLoopback && !ip.IsLoopback() {
		return nil, errs.New(errs.Invalid, "--listen %s is not on loopback, and the page is not encrypted", address).
			WithNext("listen on 127.0.0.1:%s; from another machine, ssh -L %[1]s:127.0.0.1:%[1]s", port)
	}
	l, err := net.Listen("tcp", net.JoinHostPort(host, port))
	if err != nil {
		kind := errs.Failed
		if errors.Is(err, syscall.EADDRINUSE) {
			kind = errs.Conflict
		}
		return nil, errs.New(kind, "%w", err).WithNext("choose another address or port with --listen")
	}
	return l, nil
}

// Serve answers requests until ctx ends, and closes the listener.
func Serve(ctx context.Context, l net.Listener, h http.Handler) error {
	s := &http.Server{
		Handler: h, MaxHeaderBytes: 64 << 10,
		ReadTimeout: time.Minute, WriteTimeout: 5 * time.Minute, IdleTimeout: 5 * time.Minute,
	}
	defer context.AfterFunc(ctx, func() { s.Close() })()
	if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return errs.New(errs.Failed, "serve at %s: %w", l.Addr(), err)
	}
	return nil
}
