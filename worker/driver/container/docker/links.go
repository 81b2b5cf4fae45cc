package docker

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"drover/internal/errs"
	"drover/worker/driver/container/dockerapi"
	"drover/worker/driver/container/manager"
)

// A link is a container's entry for one network. Its address is static if the user has chosen it, and fixed if drover has.

// fixedNote is the annotation that lists a container's fixed addresses.
const fixedNote = "drover.fixed"

// addressWish is the IPAMConfig of a link.
type addressWish struct {
	IPv4Address, IPv6Address netip.Addr `json:",omitzero"`
}

func wishFor(addresses []netip.Addr) (w addressWish) {
	for _, a := range addresses {
		if a.Is4() {
			w.IPv4Address = a
		} else {
			w.IPv6Address = a
		}
	}
	return w
}

func (w addressWish) all() []netip.Addr { return valid(w.IPv4Address, w.IPv6Address) }

func valid(addresses ...netip.Addr) []netip.Addr {
	return slices.DeleteFunc(addresses, func(a netip.Addr) bool { return !a.IsValid() })
}

// static returns the addresses that the user has given the container in a network.
func (i dockerContainer) static(network string) []netip.Addr {
	fixed := strings.Fields(i.HostConfig.Annotations[fixedNote])
	return slices.DeleteFunc(i.NetworkSettings.Networks[network].IPAMConfig.all(), func(a netip.Addr) bool { return slices.Contains(fixed, a.String()) })
}

// link returns the container's link to the network n of this host, with those of the addresses that fit in there.
func (r dockerRecords) link(n dockerNetwork, addresses []netip.Addr) object {
	had := r.raw.NetworkSettings.Networks[n.Name]
	link := had.only("Aliases", "Links", "DriverOpts", "GwPriority")
	wish := wishFor(slices.DeleteFunc(addresses, func(a netip.Addr) bool { return !n.contains(a) }))
	if wish != (addressWish{}) {
		link.set("IPAMConfig", wish)
	}
	// Before release 28, docker derives a MAC from the IP, and gives the same to the next container with that IP.
	if derived := strings.HasPrefix(string(had["MacAddress"]), `"02:42:`); n.Name != defaultBridge && (wish.IPv4Address.IsValid() || !derived) {
		maps.Copy(link, had.only("MacAddress"))
	}
	return link
}

// noteFixed sets fixedNote among the annotations of a container that gets these links.
func (r dockerRecords) noteFixed(notes map[string]string, links map[string]object) {
	var fixed []string
	for name, link := range links {
		var wish addressWish
		_ = json.Unmarshal(link["IPAMConfig"], &wish) // there may be none
		for _, a := range wish.all() {
			if !slices.Contains(r.is.static(name), a) {
				fixed = append(fixed, a.String())
			}
		}
	}
	if delete(notes, fixedNote); len(fixed) > 0 {
		slices.Sort(fixed)
		notes[fixedNote] = strings.Join(fixed, " ")
	}
}

// recordsOf returns the records of a container of this host, without its networks.
func recordsOf(ctx context.Context, id string) (r dockerRecords, err error) {
	if r.Container, err = dockerapi.Get[json.RawMessage](ctx, containerAt(id, "/json")); err == nil {
		err = errors.Join(json.Unmarshal(r.Container, &r.is), json.Unmarshal(r.Container, &r.raw))
	}
	return r, err
}

// connect gives a container that has ended a link without fixed addresses.
func (r dockerRecords) connect(ctx context.Context, n dockerNetwork) error {
	body := map[string]any{"Container": r.is.ID, "EndpointConfig": r.link(n, r.is.static(n.Name))}
	return dockerapi.Change(ctx, http.MethodPost, networkAt(n.Name)+"/connect", body, nil)
}

// relink connects the ended containers to n that know an earlier network of its name. They could not start otherwise.
func (h dockerHost) relink(ctx context.Context, n dockerNetwork) error {
	for _, l := range h.containers {
		if known := l.NetworkSettings.Networks[n.Name].NetworkID; known == "" || known == n.ID || l.runs() {
			continue
		}
		r, err := recordsOf(ctx, l.ID)
		if err == nil {
			err = r.connect(ctx, n)
		}
		if err != nil && !manager.IsMissing(err) && !strings.Contains(err.Error(), "marked for removal") {
			return errs.Wrap(err, "connect container %s to it", l.name())
		}
	}
	return nil
}

// unfix takes the fixed addresses from a container that has ended, and reports whether it had any.
func (d dockerManager) unfix(ctx context.Context, id string) (had bool, err error) {
	r, err := recordsOf(ctx, id)
	if err != nil || r.is.State.Running {
		return false, err
	}
	for name, e := range r.is.NetworkSettings.Networks {
		if len(e.IPAMConfig.all()) == len(r.is.static(name)) {
			continue
		}
		n, err := d.network(ctx, name)
		if err == nil {
			err = dockerapi.Change(ctx, http.MethodPost, networkAt(name)+"/disconnect", map[string]string{"Container": id}, nil)
		}
		if err == nil {
			err = r.connect(ctx, n)
		}
		if had = true; err != nil {
			return false, errs.Wrap(err, "give container %s another address in network %s", r.is.name(), name)
		}
	}
	return had, nil
}
