package criu

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/checkpoint-restore/go-criu/v8/rpc"
	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/filler"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
)

// lazyPages returns nil if lazy dumps and restores work on this host, and otherwise the reason.
func (s *swrk) lazyPages(ctx context.Context) error {
	resp, err := s.talk(ctx, &rpc.CriuReq{Type: rpc.CriuReqType_FEATURE_CHECK.Enum(), KeepOpen: new(true), Features: &rpc.CriuFeatures{LazyPages: new(true)}}, goOn)
	if err := filler.Available(); err != nil {
		return err // more specific than CRIU's answer
	}
	if err != nil {
		return errors.New("CRIU could not be asked whether it restores lazily: " + s.whyNoAnswer(resp, err))
	}
	if !resp.GetSuccess() || !resp.GetFeatures().GetLazyPages() {
		return errors.New("CRIU says that it cannot restore lazily")
	}
	return nil
}

// mayLazy fails early if this host lacks lazy pages. CRIU would notice only in the middle of the operation.
func mayLazy(what string) error {
	if err := filler.Available(); err != nil {
		return errs.New(errs.Refused, "%s: %w: %w", what, engine.ErrNotLazy, err).WithNext("retry without Lazy: Features.LazyPages reports whether an engine supports it")
	}
	return nil
}

// startLazy starts CRIU for a dump that omits memory. If all of that memory is hidden from CRIU (see hiddenMemory), it
// requests a plain dump. In its own lazy mode, CRIU would copy 16 bytes per page of address space during the freeze,
// populated or not (__parasite_dump_pages_seized in criu/mem.c): 1.2 GiB for a reservation of 300 GiB.
func (d *dump) startLazy(req engine.DumpRequest, prepare []func() error) (usePages func(*rpc.CriuOpts), err error) {
	if err := mayLazy(fmt.Sprintf("dump pid %d", d.tree.Pid)); err != nil {
		return nil, err
	}
	if prepare, err = d.intercept(req, prepare); err != nil {
		return nil, err
	}
	usePages = func(*rpc.CriuOpts) {}
	if d.hidden != nil && !slices.ContainsFunc(proc.Tree(d.tree.Pid, d.tree.Cgroup), hasLocked) {
		if d.s, err = startFrom(prepare, forked{}, d.engine.path, req.Images); err != nil {
			err = d.engine.startFailed(err)
		}
	} else {
		usePages, err = d.startServed(req, prepare)
	}
	if err := d.serveIntercepted(err); err != nil {
		return nil, err
	}
	if err := raiseLimit(d.s.cmd.Process.Pid); err != nil {
		d.engine.log.Debug("cannot raise CRIU's file descriptor limit", "error", err)
	}
	return usePages, nil
}

// startServed starts CRIU for a dump in which CRIU sees the memory and omits it itself. After either verdict, such a
// dump runs CRIU's own page server (cr_lazy_mem_dump in criu/cr-dump.c), which offers the omitted pages until it is
// told to close. drover reads the pages from the tree instead, so it queues the close command in the server's socket in
// advance. CRIU inherits that socket, so no port is opened. It accepts the option (ps-socket) only from a configuration
// file, which it reads after the request.
func (d *dump) startServed(req engine.DumpRequest, prepare []func() error) (usePages func(*rpc.CriuOpts), err error) {
	if err := mayLeave(d.tree, req.Options, d.hidden != nil); err != nil {
		return nil, err
	}
	what := fmt.Sprintf("dump pid %d", d.tree.Pid)
	ours, theirs, err := endedServer()
	if err != nil {
		return nil, errs.New(errs.Failed, "%s: make a socket for CRIU's page server: %w", what, err)
	}
	defer theirs.Close()
	conf, err := configuration(fmt.Sprintf("ps-socket %d\n", firstFD) + d.settings)
	if err != nil {
		ours.Close()
		return nil, errs.New(errs.Failed, "%s: make a configuration for CRIU: %w", what, err)
	}
	defer conf.Close()
	if d.s, err = startFrom(prepare, forked{}, d.engine.path, req.Images, theirs, conf); err != nil {
		ours.Close()
		return nil, d.engine.startFailed(err)
	}
	d.s.beside = append(d.s.beside, ours) // keep it open for the server's reply
	return func(opts *rpc.CriuOpts) {
		opts.LazyPages = new(true)
		opts.ConfigFile = new(fmt.Sprintf("/proc/self/fd/%d", firstFD+1))
	}, nil
}

const (
	psClose   = 0x1023 // PS_IOV_CLOSE in criu/page-xfer.c
	psMessage = 32     // struct page_server_iov of CRIU 4.2
)

// endedServer returns a socket pair for CRIU's page server, with the close command already queued.
func endedServer() (ours, theirs *os.File, err error) {
	ours, theirs, err = osfile.SocketPair(unix.SOCK_STREAM, "page server")
	if err != nil {
		return nil, nil, err
	}
	word := make([]byte, psMessage)
	binary.NativeEndian.PutUint32(word, psClose)
	if _, err := ours.Write(word); err != nil {
		return nil, nil, errors.Join(err, ours.Close(), theirs.Close())
	}
	return ours, theirs, nil
}

// configuration returns a memfd that holds a CRIU configuration file.
func configuration(text string) (*os.File, error) {
	f, err := osfile.InMemory("criu.conf")
	if err != nil {
		return nil, err
	}
	if _, err := f.WriteString(text); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
