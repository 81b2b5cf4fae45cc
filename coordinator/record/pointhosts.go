package record

import (
	"slices"
	"strings"
	"time"

	"drover/internal/crypto/atrest"
	"drover/internal/errs"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

// Points records which hosts may store a workload's restore points. A host is added before it can receive a point, so
// the record changes only when the hosts do, not with each point. An "order" is the leader's instruction that tells the
// owner where to send points. All methods accept a nil receiver.
type Points struct {
	Version uint64 `json:"version"` // the index of the last change
	// Order is the number of the newest order, which sends the points of Epoch to the hosts in To. Each point carries the
	// number of the order under which it was taken.
	Order uint64          `json:"order"`
	Epoch migration.Epoch `json:"epoch"`
	To    []string        `json:"to,omitempty"`
	// Unwanted says that the newest order is to drop the points of all earlier ones.
	Unwanted bool    `json:"unwanted,omitempty"`
	Stores   []Store `json:"stores,omitempty"` // by host
}

// Store is a host that may have restore points of a workload, and none from after Epoch and Order.
type Store struct {
	Host  string          `json:"host"`
	Epoch migration.Epoch `json:"epoch"`
	Order uint64          `json:"order"`
	// Behind is when this host began to miss points that the other hosts of its order may have.
	Behind time.Time `json:"behind,omitzero"`
	// Until is set once another host has a newer point. At that time this host's points are to be dropped, except for
	// those that a retention rule keeps.
	Until time.Time `json:"until,omitzero"`
}

// After reports whether the host may have points of a later order than the given one.
func (s Store) After(epoch migration.Epoch, order uint64) bool {
	return s.Epoch > epoch || s.Epoch == epoch && s.Order > order
}

// All returns the hosts that may have points. The caller must not change the list.
func (p *Points) All() []Store {
	if p == nil {
		return nil
	}
	return p.Stores
}

// On returns the entry for a host, or the zero Store if there is none.
func (p *Points) On(host string) Store {
	if i := slices.IndexFunc(p.All(), func(s Store) bool { return s.Host == host }); i >= 0 {
		return p.Stores[i]
	}
	return Store{}
}

// Names reports whether the newest order is for that epoch and exactly these hosts, which are sorted.
func (p *Points) Names(epoch migration.Epoch, hosts []string) bool {
	return p != nil && p.Epoch == epoch && slices.Equal(p.To, hosts)
}

// next returns a copy that has a new order, with a number above all that points may carry.
func (p *Points) next(w Workload, above uint64, c meta) *Points {
	var n Points
	if p != nil {
		n = *p
	}
	n.Version, n.Order, n.Epoch, n.To, n.Unwanted = c.index, max(c.index, n.Order+1, above+1), w.Epoch, nil, false
	for _, s := range n.Stores {
		n.Order = max(n.Order, s.Order+1)
	}
	return &n
}

// Explains reports whether the restore points that a host has under the workload's name are this workload's. They may
// be of a removed workload, or from another cluster.
func (w Workload) Explains(host string, kept workerapi.KeptPoints) bool {
	switch {
	case w.Name == "" || kept.Epoch < w.First && kept.Epoch != 0:
		return false
	case w.Points.On(host).Host != "":
		return true
	case kept.KeyID == "":
		return kept.Epoch >= w.First && kept.Epoch <= w.Epoch
	}
	key, err := atrest.NewKey(w.PointsKey)
	return err == nil && key != nil && key.For(kept.KeyID) != nil
}

// wanted returns w's Points after its protection was set or ended. Ending it orders the points dropped.
func (s *State) wanted(w Workload, c meta) *Points {
	switch {
	case !s.knowsPoints():
		return nil
	case w.Protection == nil:
		p := w.Points.next(w, 0, c)
		p.Unwanted = true
		return p
	case w.Points != nil && w.Points.Unwanted:
		return w.Points.next(w, 0, c)
	}
	return w.Points
}

// lineOf returns the value of w.Line for put to store. It becomes w's epoch unless the epoch is unchanged or was raised
// by a live migration.
func (s *State) lineOf(w Workload) migration.Epoch {
	switch was := s.Workloads[w.Name]; {
	case !s.knowsPoints():
		return 0
	case was.Line == 0 || was.Epoch != w.Epoch && was.Migration == "":
		return w.Epoch
	case was.Epoch != w.Epoch && s.Migrations[was.Migration].Options.IsCold() && s.coldMovesBeginLines():
		return w.Epoch
	}
	return s.Workloads[w.Name].Line
}

// PointsOrder names the hosts that store a workload's restore points from now on. It is recorded before the owner is
// told.
type PointsOrder struct {
	Name  string          `json:"name"`
	Epoch migration.Epoch `json:"epoch"`
	Hosts []string        `json:"hosts"`
	Above uint64          `json:"above,omitempty"` // the number of the order that the owner follows
}

func (PointsOrder) kind() Type        { return TypePointsOrder }
func (o PointsOrder) subject() string { return o.Name }

func (o PointsOrder) apply(s *State, c meta) error {
	w, err := s.at(o.Name, o.Epoch)
	switch {
	case err != nil:
		return err
	case w.Protection == nil:
		return conflict("%s is not protected", o.Name)
	case len(o.Hosts) == 0:
		return errs.New(errs.Invalid, "no host is to keep the restore points of %s", o.Name)
	}
	p := w.Points.next(w, o.Above, c)
	p.To = slices.Compact(slices.Sorted(slices.Values(o.Hosts)))
	p.Stores = slices.DeleteFunc(slices.Clone(p.Stores), func(s Store) bool { return slices.Contains(p.To, s.Host) })
	for _, host := range p.To {
		p.Stores = append(p.Stores, Store{Host: host, Epoch: p.Epoch, Order: p.Order})
	}
	slices.SortFunc(p.Stores, byHost)
	w.Points = p
	s.put(w)
	return nil
}

func byHost(a, b Store) int { return strings.Compare(a.Host, b.Host) }

// PointsNote replaces what the record says of the hosts that may have a workload's restore points.
type PointsNote struct {
	Name    string          `json:"name"`
	Epoch   migration.Epoch `json:"epoch"`   // as the proposer saw it
	Version uint64          `json:"version"` // Points.Version as the proposer saw it; 0 if nothing was recorded
	Stores  []Store         `json:"stores"`
}

func (PointsNote) kind() Type        { return TypePointsNote }
func (n PointsNote) subject() string { return n.Name }

func (n PointsNote) apply(s *State, c meta) error {
	w, err := s.at(n.Name, n.Epoch)
	if err != nil {
		return err
	}
	var p Points
	if w.Points != nil {
		p = *w.Points
	}
	if p.Version != n.Version {
		return conflict("the hosts of the restore points of %s have changed meanwhile", n.Name)
	}
	p.Version, p.Stores = c.index, slices.SortedStableFunc(slices.Values(n.Stores), byHost)
	p.To = slices.DeleteFunc(slices.Clone(p.To), func(host string) bool { return p.On(host).Host == "" })
	w.Points = &p
	s.put(w)
	return nil
}

// Discard orders a host to drop the restore points of a workload that the record does not have, up to Epoch.
type Discard struct {
	Name  string          `json:"name"`
	Host  string          `json:"host"`
	Epoch migration.Epoch `json:"epoch"`
	Time  time.Time       `json:"time,omitzero"` // of the order
}

// discard adds a Discard for each host that may have restore points of w, which is being removed.
func (s *State) discard(w Workload, c meta) {
	for _, on := range w.Points.All() {
		s.Discards = append(s.discardsBut(w.Name, on.Host), Discard{w.Name, on.Host, w.Epoch, c.time})
	}
}

func (s *State) discardsBut(name, host string) []Discard {
	return slices.DeleteFunc(slices.Clone(s.Discards), func(d Discard) bool { return d.Name == name && d.Host == host })
}

// PointsDiscard adds a Discard, or with Done removes one that has been carried out.
type PointsDiscard struct {
	Discard
	Done bool `json:"done,omitempty"`
}

func (PointsDiscard) kind() Type        { return TypePointsDiscard }
func (d PointsDiscard) subject() string { return d.Name + " on " + d.Host }

func (d PointsDiscard) apply(s *State, c meta) error {
	if d.Done {
		if !slices.ContainsFunc(s.Discards, func(has Discard) bool { return has.Name == d.Name && has.Host == d.Host && has.Epoch == d.Epoch }) {
			return conflict("host %s has no such order to drop restore points of %s", d.Host, d.Name)
		}
		s.Discards = s.discardsBut(d.Name, d.Host)
		return nil
	}
	if _, ok := s.Hosts[d.Host]; !ok {
		return unknown("host", d.Host)
	}
	s.Discards = append(s.discardsBut(d.Name, d.Host), Discard{d.Name, d.Host, d.Epoch, c.time})
	return nil
}
