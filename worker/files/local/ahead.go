package local

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"time"

	"drover/internal/errs"
	"drover/internal/linux/fstab"
	"drover/internal/model/workload"
	"drover/worker/files"
	"drover/worker/files/inventory"
	"drover/worker/files/mirror"
	"drover/worker/records"
)

// `drover prepare` sends a workload's code and units ahead, one path at a time. Nothing is answered, so the stream is an
// Outline with one offer, and then one pass. The target only gains files.

// aheadName stands for a workload in such an arrival. It is no valid name.
const aheadName = ".ahead"

// offerAt describes what this host has at a path, without volumes, what stays, and the paths in besides.
func (c *Controller) offerAt(ctx context.Context, at string, besides []string) (Offer, *sorter, error) {
	if err := validatePath(at); err != nil {
		return Offer{}, nil, err
	}
	s, err := c.sorterFor(ctx, subject{besides: besides})
	if err != nil {
		return Offer{}, nil, err
	}
	except := s.volumes.With()
	for path := range s.staying {
		except.Add(path)
	}
	if err := c.inventory.Refresh(ctx, except); err != nil {
		return Offer{}, nil, err
	}
	item, has := c.inventory.Item(at, except)
	if !has || !mayGoAhead(at) {
		return Offer{}, nil, errs.New(errs.NotFound, "%.200q is none of the files that %s passes on", at, c.host)
	}
	return Offer{Item: item, Claim: used}, s, nil
}

// mayGoAhead reports whether a path is of a kind that can be sent ahead.
func mayGoAhead(at string) bool {
	class := inventory.ClassOf(at)
	return inventory.ItemOf(at) != "" && !inventory.IsGrant(at) && class != inventory.Identity && class != inventory.Bound && class != inventory.Scratch
}

// mayAdd fails unless this host can take an offer that is sent ahead.
func (t *target) mayAdd(o Offer) error {
	at := string(o.Path)
	if !mayGoAhead(at) || t.untouchable.Covers(at) {
		return errs.New(errs.Refused, "%s keeps its own %.200q", t.c.host, at).WithNext("name only the services that do without it")
	}
	return fstab.Check(t.c.root + at)
}

// SizeAhead returns how many bytes SendAhead would send. It fails with errs.NotFound if that would send nothing.
func (c *Controller) SizeAhead(ctx context.Context, at string, besides []string) (int64, error) {
	o, _, err := c.offerAt(ctx, at, besides)
	return o.Bytes, err
}

// SendAhead writes the stream for a path, without the paths in besides.
func (c *Controller) SendAhead(ctx context.Context, at string, besides []string, out io.Writer) error {
	o, sorter, err := c.offerAt(ctx, at, besides)
	if err != nil {
		return err
	}
	offers := []Offer{o}
	shipped, _ := c.inventory.Conffiles()
	offers[0].Shipped = o.among(shipped)
	sorter.describe(offers)
	if err := json.NewEncoder(out).Encode(Outline{Host: c.host, Time: time.Now().UTC(), Offers: offers, Names: readNames(c.root)}); err != nil {
		return err
	}
	picker, sender := c.newSender(records.Record{}, nil), files.NewSender(c.here.Log)
	defer sender.Close()
	picker.pick(o)
	_, err = sender.Pass(ctx, files.List{picker.Listed()}, func() []int { return nil }, mirror.PassOptions{When: mirror.Running}, out)
	return cmp.Or(err, c.noteSent(offers))
}

// ReceiveAhead reads such a stream, and adds the files that this host lacks. After an error it has added none.
func (c *Controller) ReceiveAhead(ctx context.Context, stream io.Reader) (err error) {
	limited := &io.LimitedReader{R: stream, N: maxOutline}
	in := bufio.NewReader(limited)
	text, err := in.ReadBytes('\n')
	if err != nil {
		return err
	}
	outline, err := parseOutline(text)
	if err != nil {
		return err
	}
	limited.N = 1 << 62
	r := records.Record{Spec: workload.Spec{Name: aheadName}}
	t, err := c.targetFor(ctx, r.Spec, outline.Host, nil, nil)
	if err != nil {
		return err
	}
	t.isReplacement, outline.Adjustments = false, nil
	a := c.newArrival(t, outline)
	for _, o := range outline.Offers {
		if err := cmp.Or(t.mayAdd(o), c.checkRoom(o.Bytes)); err != nil {
			return err
		}
		a.accept(o, verdict{outcome: take, mode: add})
	}
	defer func() { err = cmp.Or(err, c.endRestore(context.WithoutCancel(ctx), aheadName, err == nil)) }()
	if err := a.begin(r, outline); err != nil {
		return err
	}
	return (&files.Receiver{Workload: aheadName, Local: a}).Update(ctx, in)
}
