package docker

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"drover/internal/errs"
	"drover/worker/driver/container/manager"
	"drover/worker/driver/container/placeholder"
)

// dockerFile is the key in Records.Files under which the dockerRecords are stored.
const dockerFile = "docker.json"

// dockerRecords describe a container and its networks in the JSON of docker's API.
type dockerRecords struct {
	Container json.RawMessage `json:"container"`
	Networks  []dockerNetwork `json:"networks,omitempty"`
	// Taken lists the addresses of all containers in each of the networks.
	Taken map[string][]netip.Addr `json:"taken,omitempty"`
	// NetworkOf names the container whose network this one joins, and ownerID is that one's id on this host. Hashed is the
	// result of hashedText.
	NetworkOf string `json:"network_of,omitempty"`
	Hashed    string `json:"hashed,omitempty"`
	ownerID   string
	// Others is nil unless the container is a service of a compose project.
	Others *projectOthers `json:"project_others,omitempty"`

	// Container is decoded twice: is has the fields that drover reads, and raw keeps all options, also unknown ones.
	is  dockerContainer
	raw struct {
		Config, HostConfig object
		NetworkSettings    struct{ Networks map[string]object }
	}
}

// parseRecords decodes docker's part of a container's records.
func parseRecords(r manager.Records) (d dockerRecords, err error) {
	if err = json.Unmarshal(r.Files[dockerFile], &d); err == nil {
		err = errors.Join(json.Unmarshal(d.Container, &d.is), json.Unmarshal(d.Container, &d.raw))
	}
	if err == nil && (d.raw.Config == nil || d.raw.HostConfig == nil) {
		err = errors.New("they are not complete")
	}
	return d, errs.WrapAs(errs.Invalid, err, "read the container's records")
}

// order returns the body of docker's create call. It has the source's options, with drover's runtime and without a
// restart policy. Ports and volume names that docker has chosen on the source become explicit.
func (r dockerRecords) order(c manager.Container, image string, links map[string]object) object {
	config, host := maps.Clone(r.raw.Config), maps.Clone(r.raw.HostConfig)
	notes := maps.Collect(maps.All(r.is.HostConfig.Annotations))
	r.noteFixed(notes, links)
	notes[originNote], notes[plannedNote], notes[placeholder.Annotation] = r.is.origin(), c.Planned, c.Staged("")
	host.set("Annotations", notes)
	host.set("Runtime", placeholder.Runtime)
	host.set("RestartPolicy", manager.RestartPolicy{Name: "no"})
	if mode := r.is.HostConfig.NetworkMode; len(r.Networks) > 0 && links[mode] == nil { // "default", an id, or one that it has left
		host.set("NetworkMode", r.Networks[0].Name)
	}
	r.joinOwner(config, host)
	var ports map[string][]manager.PortBinding
	_ = json.Unmarshal(host["PortBindings"], &ports) // there may be none
	for inner, bound := range r.is.NetworkSettings.Ports {
		chosen := len(ports[inner]) == 0 || slices.ContainsFunc(ports[inner], func(p manager.PortBinding) bool {
			port, _ := strconv.Atoi(p.HostPort)
			return port == 0
		})
		if chosen && len(bound) > 0 {
			ports = maps.Collect(maps.All(ports))
			ports[inner] = bound
			host.set("PortBindings", ports)
		}
	}
	host.set("Mounts", r.mounts(host))
	delete(config, "MacAddress") // each link has its own
	config.set("Image", image)
	config.set("HostConfig", host)
	config.set("NetworkingConfig", map[string]any{"EndpointsConfig": links})
	return config
}

// mounts returns the container's --mount options, with the names of its anonymous volumes.
func (r dockerRecords) mounts(host object) (all []object) {
	var binds []string
	_, _ = json.Unmarshal(host["Mounts"], &all), json.Unmarshal(host["Binds"], &binds) // there may be none
	for _, m := range r.is.Mounts {
		if m.Type != "volume" || slices.ContainsFunc(binds, func(b string) bool { return strings.HasPrefix(b, m.Name+":") }) {
			continue
		}
		i := slices.IndexFunc(all, func(o object) bool {
			var target string
			return json.Unmarshal(o["Target"], &target) == nil && filepath.Clean(target) == m.Destination
		})
		if i < 0 {
			i, all = len(all), append(all, object{})
			all[i].set("Type", m.Type)
			all[i].set("Target", m.Destination)
			all[i].set("ReadOnly", !m.RW)
		}
		all[i].set("Source", m.Name)
	}
	return all
}

// InnerPort returns the container's TCP port to which a published port leads, or "" if the records publish no such port.
// ok is false if the records are not docker's.
func InnerPort(r manager.Records, port int) (inner string, ok bool) {
	d, err := parseRecords(r)
	return d.innerPort(port), err == nil
}

// DefaultAddress returns the container's IPv4 address in docker's default network, as 172.17.0.2/16, or "".
func DefaultAddress(r manager.Records) string {
	d, _ := parseRecords(r) // another manager's have none
	for _, address := range d.is.NetworkSettings.Networks[defaultBridge].addresses() {
		if address.Addr().Is4() {
			return address.String()
		}
	}
	return ""
}

// innerPort returns the TCP port to which a published one leads, or "".
func (r dockerRecords) innerPort(published int) string {
	for inner, bound := range r.is.NetworkSettings.Ports {
		port, tcp := strings.CutSuffix(inner, "/tcp")
		if tcp && slices.ContainsFunc(bound, func(p manager.PortBinding) bool { return p.HostPort == fmt.Sprint(published) }) {
			return port
		}
	}
	return ""
}

// object is a JSON object whose members pass through unread.
type object map[string]json.RawMessage

func (o object) set(key string, v any) {
	o[key], _ = json.Marshal(v) // the callers pass plain values
}

func (o object) only(keys ...string) object {
	some := object{}
	for _, key := range keys {
		if value, ok := o[key]; ok {
			some[key] = value
		}
	}
	return some
}
