package move

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/netip"
	"slices"
	"strings"
	"time"

	"drover/engine/conns"
	"drover/engine/image"
	"drover/engine/iouring"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/worker/hooks"
	"drover/worker/service"
)

// forecaster tells the target which quiet connections and io_uring instances the running tree has, so that they are built
// before the freeze. See the packages conns and iouring.
type forecaster struct {
	s    *session
	tree *service.Source
	out  *outgoing

	lister   conns.Lister
	due      time.Time         // of the next forecast; zero before the first
	segments map[uint32]uint32 // TCPState.SegsOut at the last forecast, by inode
	quiet    int               // connections at the last forecast
	still    int               // those of them that the target has, and that had not changed since the one before
}

// forecastEvery is the least time between two forecasts. It is longer if they would take more than a fifth of the time.
const forecastEvery = time.Second

// enabled reports whether both hosts want to carry connections beside CRIU.
func (f *forecaster) enabled() bool { return f.out.Features()&takesConnections != 0 }

// send sends a forecast if one is due, and waits until the target has built it.
func (f *forecaster) send(ctx context.Context) error {
	begun := time.Now()
	if begun.Before(f.due) {
		return nil
	}
	defer func() { f.due = time.Now().Add(max(forecastEvery, 4*time.Since(begun))) }()
	if err := f.sendRings(ctx); err != nil || !f.enabled() {
		return errs.Wrap(err, "list the io_uring instances")
	}
	list, ok := f.read()
	if !ok {
		return nil
	}
	return errs.Wrap(f.sendList(ctx, kindConnections, list.Encode()), "list the connections")
}

func (f *forecaster) sendList(ctx context.Context, kind string, list []byte) error {
	if err := f.out.File(kind, nil, -1, bytes.NewReader(list)); err != nil {
		return err
	}
	_, err := f.out.EndRound(ctx)
	return err
}

func (f *forecaster) sendRings(ctx context.Context) error {
	t := f.tree.Tree()
	rings, _ := iouring.Read(iouring.Holders(proc.Tree(t.Pid, t.Cgroup))) // the dump reports an obstacle
	if len(rings) == 0 {
		return nil
	}
	list, err := json.Marshal(rings)
	if err != nil {
		return err
	}
	return f.sendList(ctx, kindRings, list)
}

// read returns the connections to build ahead, and false if all are left to CRIU.
func (f *forecaster) read() (list image.Carried, ok bool) {
	root := f.tree.Tree().Pid
	o := f.tree.Options()
	before := f.segments
	ownNetwork := proc.Namespace(root, "net") != proc.Namespace(proc.ThisThread, "net")
	provided := !o.Tuns && slices.ContainsFunc(o.External, func(e string) bool { return strings.HasPrefix(e, "net[") })
	fits := conns.Tree{Root: root, Cgroup: f.tree.Tree().Cgroup, HasNetwork: !ownNetwork || provided}.Fits()
	f.quiet = 0
	f.still = 0
	if !fits || conns.Available() != nil {
		return list, false
	}
	list, err := f.lister.Quiet(proc.Below(root))
	if err != nil || list.Count() < conns.Least {
		return list, false // the dump says why it does not carry them
	}
	// In its host's network, a connection at another address may get a new one, or collide with one of the target's.
	moves := f.address()
	f.quiet = list.Count()
	f.segments = make(map[uint32]uint32, list.Count())
	for i := range list.Tables {
		t := &list.Tables[i]
		t.Connections = slices.DeleteFunc(t.Connections, func(c image.CarriedConnection) bool {
			was, known := before[c.Inode]
			f.segments[c.Inode] = c.SegsOut
			return known && was != c.SegsOut || !ownNetwork && c.Local().Addr() != moves // one that has changed will change again
		})
	}
	f.still = list.Count()
	return list, true
}

// address returns the address that moves with the tree, if there is one.
func (f *forecaster) address() netip.Addr {
	if addr, ok := f.s.req.Spec.Routed(); ok {
		return addr
	}
	p, _ := netip.ParsePrefix(f.s.req.Spec.Address)
	return p.Addr()
}

// maxForecastBytes limits the bytes of a forecast: about two million connections.
const maxForecastBytes = 256 << 20

// takeForecast reads a forecast on the target, and waits until the restore has built it. The source then freezes the tree no
// sooner. It drops the forecast if the restore is not ready for one.
func (in *incoming) takeForecast(of conns.Topic, r io.Reader) error {
	list, err := io.ReadAll(io.LimitReader(r, maxForecastBytes))
	if err != nil {
		return err
	}
	const readyWithin = 2 * time.Second
	built := make(chan struct{})
	select {
	case in.forecasts <- hooks.Forecast{Of: of, List: list, Built: built}:
	case <-time.After(readyWithin):
		return nil
	case <-in.ctx.Done():
		return in.ctx.Err()
	}
	select {
	case <-built:
		return nil
	case <-in.ctx.Done():
		return in.ctx.Err()
	}
}
