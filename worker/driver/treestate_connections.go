package driver

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/conns"
	"drover/engine/image"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	"drover/worker/files"
	"drover/worker/hooks"
	"drover/worker/network"
	"drover/worker/network/sockets"
	"drover/worker/resources"
)

// restoreConnections returns the hook that lets restored TCP connections continue at full speed, and makes them known to
// the host's connection tracker. It also passes a move's forecasts to the engine, which builds those connections ahead.
// Most connections work without all that, so failures are only logged.
func restoreConnections(h *resources.Host, spec workload.Spec) hooks.Restore {
	c := &connections{host: h, name: spec.Name, primed: map[[2]netip.Addr]bool{}, stop: func() {}}
	return hooks.Restore{
		Name: hooks.Connections, Before: c.offerForecasts, EngineReady: c.passForecasts, ImagesReady: c.prepare, After: c.fixSegments,
		Cleanup: func(error) {
			c.tracking.Wait()
			if c.stop(); c.engineEnd != nil {
				c.toEngine.Close()
				c.engineEnd.Close()
			}
		},
	}
}

// connections is the state of that hook.
type connections struct {
	host *resources.Host
	name string

	forecasts <-chan hooks.Forecast // nil unless the restore is a move's
	toEngine  conns.Forecasts
	engineEnd *os.File
	stop      func()                 // ends passForecasts, and waits for it
	primed    map[[2]netip.Addr]bool // the local and remote addresses that network.Prime has got
	tracking  sync.WaitGroup
	any       bool // the images have connections
}

const slow = "restored connections may be slow"

func (c *connections) warn(consequence string, err error) {
	if err != nil {
		c.host.Log.Warn(consequence, "workload", c.name, "error", err)
	}
}

func (c *connections) offerForecasts(ctx context.Context, req *engine.RestoreRequest) (err error) {
	if c.forecasts = hooks.ForecastsOf(ctx); c.forecasts == nil {
		return nil
	}
	if c.toEngine, c.engineEnd, err = conns.NewForecasts(); err != nil {
		return err
	}
	inherit := map[string]*os.File{conns.ForecastsKey: c.engineEnd}
	maps.Copy(inherit, req.Inherit)
	req.Inherit = inherit
	return nil
}

// passForecasts starts to pass each forecast to the engine. A socket takes its retransmission timeout when it is built, so
// the addresses are primed first.
func (c *connections) passForecasts(req engine.RestoreRequest) error {
	if c.forecasts == nil {
		return nil
	}
	ctx, cancel := context.WithCancel(context.Background())
	var sending sync.WaitGroup
	c.stop = func() { cancel(); sending.Wait() }
	sending.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case f := <-c.forecasts:
				if err := c.pass(ctx, req, f); err != nil && ctx.Err() == nil {
					c.host.Log.Info("connections are not built ahead, so the pause is longer", "workload", c.name, "reason", err)
				}
				close(f.Built)
			}
		}
	})
	return nil
}

func (c *connections) pass(ctx context.Context, req engine.RestoreRequest, f hooks.Forecast) error {
	if f.Of != conns.Connections {
		return c.toEngine.Send(ctx, f.Of, f.List)
	}
	list, err := image.DecodeCarried(bytes.NewReader(f.List))
	if err != nil {
		return err
	}
	if err := c.prime(inheritedNetNS(req.Inherit), list.Connections()); err != nil {
		return err
	}
	return c.toEngine.Send(ctx, f.Of, f.List)
}

// prime calls network.Prime once for each pair of addresses.
func (c *connections) prime(netns string, all []image.Connection) error {
	var fresh []image.Connection
	pairs := map[[2]netip.Addr]bool{}
	for _, conn := range all {
		if pair := [2]netip.Addr{conn.Local.Addr(), conn.Peer.Addr()}; !c.primed[pair] && !pairs[pair] {
			fresh, pairs[pair] = append(fresh, conn), true
		}
	}
	err := network.Prime(netns, fresh)
	if err == nil {
		maps.Copy(c.primed, pairs)
	}
	return err
}

func (c *connections) prepare(req engine.RestoreRequest) error {
	if c.stop(); req.Options.ClosedTCP {
		return nil
	}
	all, err := image.Connections(files.Through(req.Images))
	if c.any = len(all) > 0; err == nil {
		netns := inheritedNetNS(req.Inherit)
		if err = c.prime(netns, all); netns == "" {
			c.track(req, all)
		}
	}
	c.warn(slow, err)
	return nil
}

// track makes connections of the host's network known to its connection tracker. CRIU sends segments to some of those that
// it restores, so only the carried ones are done in the background.
func (c *connections) track(req engine.RestoreRequest, all []image.Connection) {
	const dropped = "a stateful firewall may drop the packets of restored connections"
	carried, _ := image.ReadCarried(files.Through(req.Images)) // image.Connections has read it
	ofCRIU := len(all) - len(carried.Connections())
	c.warn(dropped, network.Track(all[:ofCRIU]))
	c.tracking.Go(func() { c.warn(dropped, network.Track(all[ofCRIU:])) })
}

// fixSegments corrects the connections that CRIU has restored.
func (c *connections) fixSegments(req engine.RestoreRequest, hold engine.Hold) error {
	if !c.any {
		return nil
	}
	images := files.Through(req.Images)
	ends, err := image.EndsOfCRIU(images)
	ends = slices.DeleteFunc(ends, func(e image.End) bool { return e.Transport != image.TCP || e.Over })
	if err != nil || len(ends) == 0 {
		c.warn(slow, err)
		return nil
	}
	descriptors, err := image.Descriptors(images)
	overIPv4 := map[sockets.Descriptor]bool{}
	for _, e := range ends {
		if d, has := descriptors[e.ID]; has {
			overIPv4[sockets.Descriptor(d)] = e.Peer.Addr().Is4()
		}
	}
	if err == nil {
		err = sockets.NewTree(proc.Below(hold.Pid())).FixSegments(overIPv4)
	}
	c.warn(slow, err)
	return nil
}

// inheritedNetNS returns a path to the network namespace among the files that a restore inherits, or "". A container's
// namespace is added by hooks.Container, so do not call it in the phase Before.
func inheritedNetNS(files map[string]*os.File) string {
	for _, f := range files {
		raw, err := f.SyscallConn()
		if err != nil {
			continue
		}
		path := ""
		_ = raw.Control(func(fd uintptr) { // a closed file is no namespace
			if kind, err := unix.IoctlRetInt(int(fd), unix.NS_GET_NSTYPE); err == nil && kind == unix.CLONE_NEWNET {
				path = fmt.Sprintf("/proc/self/fd/%d", fd)
			}
		})
		if path != "" {
			return path
		}
	}
	return ""
}
