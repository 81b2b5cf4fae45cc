package address

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/wait"
	workerapi "drover/worker/api"
	"drover/worker/network"
)

const (
	// spareOutlasts is how long a host keeps a spare that it needs no longer. Others have to learn its address first.
	spareOutlasts = 10 * time.Second
	// changeWithin bounds a change, which does not end with its caller.
	changeWithin = 30 * time.Second
)

type stage string

const (
	begun    stage = "begun"
	offered  stage = "offered"
	given    stage = "given"
	returned stage = "returned"
	// inherited is no stage of a change. The address was another host's own, and its workload has left it here.
	inherited stage = "inherited"
)

// change is the replacement of one address.
type change struct {
	Address netip.Prefix `json:"address"`
	Spare   netip.Addr   `json:"spare,omitzero"`
	Link    string       `json:"link"`
	Stage   stage        `json:"stage"`
	Boot    string       `json:"boot"`
	Lines   []lineEdit   `json:"lines,omitempty"` // of the worker's configuration
}

// SpareExchange changes a host's own addresses. It is safe for concurrent use after Open.
type SpareExchange struct {
	Host   string
	File   string // has the changes
	Boot   string
	Worker SpareWorker
	// Restart has the worker end soon, so that it is started anew.
	Restart func()
	Log     *slog.Logger

	mu         sync.Mutex
	changes    map[netip.Addr]change
	since      time.Time // of the worker's start, or of the last offer
	restarting bool
	isTaken    func(netip.Addr) bool
}

var files = netConfig{Root: "/"}

// Open reads the changes, and undoes those that cannot go on. isTaken reports whether a workload here has an address.
func (x *SpareExchange) Open(ctx context.Context, isTaken func(netip.Addr) bool) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.changes, x.since, x.isTaken = map[netip.Addr]change{}, time.Now(), isTaken
	text, err := os.ReadFile(x.File)
	if err == nil {
		err = json.Unmarshal(text, &x.changes)
	}
	if err = errs.Except(err, fs.ErrNotExist); err != nil {
		return errs.New(errs.Failed, "read %s: %w", x.File, err)
	}
	for addr, c := range x.changes {
		if c.Stage == offered && isTaken(addr) {
			if err := x.note(c, given); err != nil {
				return err
			}
		}
	}
	x.tidyLocked(ctx)
	return nil
}

// Run completes changes until ctx is done.
func (x *SpareExchange) Run(ctx context.Context) {
	for wait.Sleep(ctx, time.Second) {
		x.mu.Lock()
		x.tidyLocked(ctx)
		x.mu.Unlock()
	}
}

func (x *SpareExchange) tidyLocked(ctx context.Context) {
	for _, c := range x.changes {
		var err error
		switch age := time.Since(x.since); {
		case x.restarting:
		case c.Stage == begun, c.Stage == offered && (c.Boot != x.Boot || age > workerapi.AddressOfferedFor):
			err = x.undo(ctx, c)
		case c.Stage == returned && age > spareOutlasts && !isConnectedAt(c.Spare, func(port uint16) bool { return port != x.Worker.port() }):
			err = x.dropSpare(ctx, c)
		case c.Stage == given:
			if err := x.yield(ctx, c); err != nil {
				x.Log.Error("the host has an address that it has given away, and cannot drop it", "address", c.Address, "error", err)
			}
		}
		if err != nil {
			x.Log.Error("the host cannot go back to its own address yet", "address", c.Address, "error", err)
		}
	}
}

// note stores a change at a stage.
func (x *SpareExchange) note(c change, now stage) error {
	c.Stage = now
	x.changes[c.Address.Addr()] = c
	return x.save()
}

func (x *SpareExchange) save() error {
	text, err := json.Marshal(x.changes)
	if err == nil {
		err = durable.Replace(x.File, text)
	}
	return errs.WrapAs(errs.Failed, err, "note the change of the host's address")
}

// Offer makes req.Spare the host's own address. It reports whether the worker is about to restart.
func (x *SpareExchange) Offer(ctx context.Context, req workerapi.SpareRequest) (restarts bool, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.isOffered(req) {
		x.since = time.Now()
		return x.restarting, nil
	}
	c, _, err := x.plan(ctx, req)
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), changeWithin)
	defer cancel()
	if last := x.changes[req.Address.Addr()]; last.Stage == returned && last.Spare != c.Spare {
		if err := x.dropSpare(ctx, last); err != nil {
			return false, err
		}
	}
	if err := x.note(c, begun); err != nil {
		delete(x.changes, c.Address.Addr())
		return false, err
	}
	if err := x.apply(ctx, c); err != nil {
		return true, errors.Join(err, x.undo(ctx, c))
	}
	x.Log.Info("the host has a new address, and holds its old one for a workload", "address", c.Spare, "old", c.Address)
	x.restart()
	return true, nil
}

func (x *SpareExchange) isOffered(req workerapi.SpareRequest) bool {
	c := x.changes[req.Address.Addr()]
	return c.Stage == offered && c.Spare == req.Spare
}

func (x *SpareExchange) apply(ctx context.Context, c change) error {
	if err := files.Replace(c.Address.Addr(), c.Spare); err != nil {
		return err
	}
	reload := func() error { return files.Reload(ctx, linkNamed(c.Link), c.Address.Addr()) }
	if err := network.ReplaceOwn(c.Link, c.Address, c.Spare, reload); err != nil {
		return err
	}
	if err := network.Announce(ctx, "", c.Spare); err != nil { // neighbours may know the spare from another machine
		return err
	}
	if err := x.Worker.edit(func(text string) string { return edited(text, c.Lines) }); err != nil {
		return err
	}
	return x.note(c, offered)
}

// undo makes an address the host's own again, however far its change has got. If it is interrupted, it is repeated.
func (x *SpareExchange) undo(ctx context.Context, c change) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), changeWithin)
	defer cancel()
	if err := network.TakeFree(ctx, c.Link, c.Address); err != nil {
		return err
	}
	if err := x.note(c, begun); err != nil {
		return err
	}
	if err := errors.Join(forgetAtBoot(c.Address.Addr()), x.Worker.restore(c), files.Replace(c.Spare, c.Address.Addr())); err != nil {
		return err
	}
	reload := func() error {
		if err := files.Reload(ctx, linkNamed(c.Link), c.Spare); err != nil { // it may be why the change has failed
			x.Log.Warn("the network's manager has not read its files again", "error", err)
		}
		return nil
	}
	if err := network.ReplaceOwn(c.Link, netip.PrefixFrom(c.Spare, c.Address.Bits()), c.Address.Addr(), reload); err != nil {
		return err
	}
	x.Log.Info("the host has its own address again", "address", c.Address)
	x.restart()
	return x.note(c, returned)
}

// yield drops an address that something has made the host's own again beside its spare, if another machine has it by now.
func (x *SpareExchange) yield(ctx context.Context, c change) error {
	_, isOwn, err := network.OwnAddress(c.Address.Addr())
	if err != nil || !isOwn || x.isTaken(c.Address.Addr()) {
		return err
	}
	if hasSpare, err := network.HasAddress(c.Spare); err != nil || !hasSpare {
		return err
	}
	who, err := network.OtherHolder(ctx, c.Link, c.Address, network.AnswersTake)
	if err != nil || who == "" {
		return err
	}
	x.Log.Warn("something has given the host its former address, which it drops", "address", c.Address, "holder", who)
	if err := network.ReplaceOwn(c.Link, c.Address, c.Spare, func() error { return nil }); err != nil {
		return err
	}
	return network.DropAddress(ctx, c.Address.Addr())
}

func (x *SpareExchange) restart() {
	x.restarting = true
	x.Restart()
}

func (x *SpareExchange) dropSpare(ctx context.Context, c change) error {
	if _, isOwn, err := network.OwnAddress(c.Spare); err != nil {
		return err
	} else if !isOwn { // else somebody has given it to the host since
		if err := network.DropAddress(ctx, c.Spare); err != nil {
			return err
		}
	}
	delete(x.changes, c.Address.Addr())
	return x.save()
}

// Withdraw undoes an Offer that no workload has taken. It reports whether the worker is about to restart.
func (x *SpareExchange) Withdraw(ctx context.Context, req workerapi.SpareRequest) (restarts bool, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if c := x.changes[req.Address.Addr()]; c.Spare == req.Spare && (c.Stage == begun || c.Stage == offered) {
		err = x.undo(ctx, c)
	}
	return x.restarting, err
}

// Give calls take, which gives an address to a workload. It refuses one that the host needs for itself, with that advice.
func (x *SpareExchange) Give(address netip.Addr, advice string, take func() error) error {
	x.mu.Lock()
	c := x.changes[address]
	if c.Stage != offered {
		x.mu.Unlock()
		if err := x.RefuseOwn(address, advice); err != nil {
			return err
		}
		return take()
	}
	defer x.mu.Unlock() // so that the offer does not end meanwhile
	if err := take(); err != nil {
		return err
	}
	if err := x.note(c, given); err != nil { // the next Open finds the workload
		x.Log.Warn("a workload has the host's old address", "error", err)
	}
	return nil
}

// TakeBack makes an address the host's own again that it once gave to a workload, which is gone now. isOwn is false if the
// host never had it, or cannot go back without harm.
func (x *SpareExchange) TakeBack(ctx context.Context, address netip.Prefix) (isOwn, restarts bool, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	c, known := x.changes[address.Addr()]
	if files.Assigns(address.Addr()) && c.Stage != begun {
		return true, x.restarting, nil
	}
	if !known || c.Stage == inherited {
		return false, false, x.note(change{Address: address}, inherited)
	}
	if _, err := x.checkHost(ctx, c.Link, c.Spare, address.Addr()); err != nil && c.Stage != begun {
		x.Log.Warn("the host keeps its spare address", "address", c.Spare, "why", err)
		return false, false, nil
	}
	err = x.undo(ctx, c)
	return err == nil, x.restarting, err
}

func linkNamed(name string) configuredLink {
	links, _ := net.Interfaces() // no manager is in charge of a link that is not found
	if i := slices.IndexFunc(links, func(l net.Interface) bool { return l.Name == name }); i >= 0 {
		return configuredLink{Name: name, Index: links[i].Index}
	}
	return configuredLink{Name: name}
}
