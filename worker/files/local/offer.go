package local

import (
	"cmp"
	"encoding/json"
	"path"
	"time"

	"drover/internal/errs"
	"drover/worker/files/inventory"
	"drover/worker/host/mounts"
)

// Outline lists the local files that a workload is offered on its host. Moves send it, and checkpoints store it, as JSON.
type Outline struct {
	Host   string       `json:"host"`
	Time   time.Time    `json:"time"`
	Offers []Offer      `json:"offers,omitempty"`
	Names  installNames `json:"names,omitzero"`
	Claims claims       `json:"claims,omitzero"`

	Adjustments []inventory.Adjustment `json:"adjustments,omitempty"`
	// Open are the offered files that the workload has open or mapped. Only an inventory has them.
	Open []inventory.Path `json:"open,omitempty"`
	// HostNames are those of the hosts file. TakesNames says that an operator has asked for them.
	HostNames  hostNames `json:"host_names,omitempty"`
	TakesNames bool      `json:"takes_names,omitempty"`
	// Choices and TakesChoices are the same for alternatives.
	Choices      choices `json:"choices,omitempty"`
	TakesChoices bool    `json:"takes_choices,omitempty"`
}

// Offer is an item that could go along with a workload.
type Offer struct {
	inventory.Item
	Claim Claim `json:"claim,omitempty"`
	// Why says what makes the claim, as in "it has changed it".
	Why string `json:"-"`

	// Sum and Digests are those of inventory.Inventory.Sum. Earlier has the sums of its history.
	Sum     string            `json:"sum,omitempty"`
	Digests inventory.Digests `json:"digests,omitzero"`
	Earlier []string          `json:"earlier,omitempty"`
	// Shipped, Removed and Patches are those of installPart.
	Shipped []inventory.Path  `json:"shipped,omitempty"`
	Removed []inventory.Path  `json:"removed,omitempty"`
	Patches inventory.Patches `json:"patches,omitempty"`

	// IsGone says that the host had it once, and has nothing there now.
	IsGone bool `json:"gone,omitempty"`
	// IsUpdate says that only its files have changed since it was last offered in this move.
	IsUpdate bool `json:"update,omitempty"`
	// IsClosed says that none of the workload's users could read it.
	IsClosed bool `json:"closed,omitempty"`
	// IsUndecided says that it is too large to come along unasked, and IsTaken that an operator has asked for it.
	IsUndecided bool `json:"undecided,omitempty"`
	IsTaken     bool `json:"taken,omitempty"`

	stamp stamp
}

// Claim says how sure it is that a workload uses an item.
type Claim string

const (
	unclaimed Claim = ""
	// used means that it has opened or changed something in the item, names a path in it, or owns files there.
	used Claim = "used"
	// owned means that the whole item is its settings, its code or its data.
	owned Claim = "owned"
)

// parseOutline reads and checks what another host has sent or stored.
func parseOutline(text []byte) (o Outline, err error) {
	if err := json.Unmarshal(text, &o); err != nil {
		return o, errs.New(errs.Invalid, "read the list of local files: %w", err)
	}
	for _, a := range o.Adjustments {
		if err := validatePath(string(a.Path)); err != nil {
			return o, err
		}
	}
	return o, validate(o.Offers)
}

// validate refuses offers that no host could have made. It sets their classes by this host's rules.
func validate(offers []Offer) error {
	for i, o := range offers {
		at := string(o.Path)
		if err := validatePath(at); err != nil {
			return err
		}
		for _, inner := range append(o.Except[:len(o.Except):len(o.Except)], o.Removed...) {
			if !mounts.Below(at, string(inner)) {
				return errs.New(errs.Invalid, "%.200q is not in %.200q", inner, at)
			}
		}
		offers[i].Class = cmp.Or(inventory.ClassOf(at), o.Class)
	}
	return nil
}

func validatePath(at string) error {
	if !path.IsAbs(at) || path.Clean(at) != at || at == "/" {
		return errs.New(errs.Invalid, "%.200q cannot be a local file", at)
	}
	return nil
}

// NeedsThisRelease reports whether the workload would lack files that it uses on a host that knows no Outline.
func (o Outline) NeedsThisRelease() bool { return o.firstNeeded() != "" }

// firstNeeded returns a path that the workload uses and that somebody has written, or "".
func (o Outline) firstNeeded() inventory.Path {
	for _, offer := range o.Offers {
		if offer.Claim == owned && offer.Files > 0 && !offer.IsGenerated {
			return offer.Path
		}
	}
	return ""
}

// Paths returns the paths of the offers that are not gone.
func (o Outline) Paths() (all inventory.Paths) {
	for _, offer := range o.Offers {
		if !offer.IsGone {
			all.Add(string(offer.Path))
		}
	}
	return all
}
