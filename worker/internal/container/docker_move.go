package container

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/worker/internal/container/criushim"
	"drover/worker/internal/container/dockerapi"
	"drover/worker/internal/container/placeholder"
	"drover/worker/internal/tree/cgroup"
)

// dockerFile is the one of Records.Files that has dockerRecords.
const dockerFile = "docker.json"

// dockerRecords describe a container in docker's own words.
type dockerRecords struct {
	Container json.RawMessage `json:"container"`
	Networks  []dockerNetwork `json:"networks,omitempty"`

	// Two readings of Container.
	is  dockerContainer
	raw struct {
		Config, HostConfig object
		NetworkSettings    struct{ Networks map[string]object }
	}
}

func (r Records) docker() (d dockerRecords, err error) {
	if err = json.Unmarshal(r.Files[dockerFile], &d); err == nil {
		err = errors.Join(json.Unmarshal(d.Container, &d.is), json.Unmarshal(d.Container, &d.raw))
	}
	if err == nil && (d.raw.Config == nil || d.raw.HostConfig == nil) {
		err = errors.New("they are not complete")
	}
	return d, errs.WrapAs(errs.Invalid, err, "read the container's records")
}

// Export implements Manager.
func (d docker) Export(ctx context.Context, c Container, _ criushim.Dir) (Records, error) {
	r, policy, err := d.export(ctx, c)
	return r, cmp.Or(err, stillDisarmed(policy))
}

// Save implements Restorer.
func (d docker) Save(ctx context.Context, c Container, _ criushim.Dir) (Records, error) {
	r, policy, err := d.export(ctx, c)
	r.Restart = cmp.Or(policy, r.Restart)
	return r, err
}

// export returns a running container's records, and its restart policy unless it is disarmed.
func (d docker) export(ctx context.Context, c Container) (r Records, policy string, err error) {
	var all dockerRecords
	if all.Container, err = dockerapi.Get[json.RawMessage](ctx, containerAt(c.ID, "/json")); err == nil {
		err = json.Unmarshal(all.Container, &all.is)
	}
	if err != nil {
		return r, "", err
	}
	for _, name := range all.is.bridges() {
		n, err := d.network(ctx, name)
		if err != nil {
			return r, "", err
		}
		all.Networks = append(all.Networks, n)
	}
	r.Labels = map[string]map[string]string{}
	for _, m := range all.is.Mounts {
		if m.Type != "volume" {
			continue
		}
		v, err := d.volume(ctx, m.Name)
		if err != nil {
			return r, "", err
		}
		r.Labels[m.Name] = v.Labels
	}
	b, err := json.Marshal(all)
	r.Files = map[string][]byte{dockerFile: b}
	var unread [3]error
	r.Streams, unread[0] = c.runcStreams()
	r.Restart, unread[1] = readNote(c.Home, policyNote)
	r.HostFiles, unread[2] = readHostFiles(all.is.hostFiles())
	return r, all.is.HostConfig.RestartPolicy.String(), errors.Join(err, errors.Join(unread[:]...))
}

// runcStreams returns the pipes that runc has given the container's first process, which may have closed them.
func (c Container) runcStreams() (s Streams, err error) {
	var options struct{ Root string }
	b, _ := os.ReadFile(filepath.Join(c.Bundle, "options.json")) // the shim has defaults
	_ = json.Unmarshal(b, &options)
	var state struct {
		Streams Streams `json:"external_descriptors"`
	}
	if b, err = os.ReadFile(filepath.Join(cmp.Or(options.Root, "/run/containerd/runc"), filepath.Base(filepath.Dir(c.Bundle)), c.ID, "state.json")); err == nil {
		err = json.Unmarshal(b, &state)
	}
	for fd, name := range state.Streams {
		if strings.HasPrefix(name, "pipe:") {
			s[fd] = name
		}
	}
	return s, errs.WrapAs(errs.Failed, err, "read what runc knows of container %.12s", c.ID)
}

// nameImage returns the name by which to create a container. Its image gets the name that it had, unless another has that.
func (d docker) nameImage(ctx context.Context, id, name string) (string, error) {
	has, err := d.image(ctx, name)
	switch id = "sha256:" + id; {
	case err == nil && has.ID == id:
		return name, nil
	case err == nil, strings.Contains(name, "@"), strings.HasPrefix(id, "sha256:"+strings.TrimPrefix(name, "sha256:")):
		return id, nil
	case !isMissing(err):
		return "", err
	}
	return name, dockerapi.Change(ctx, http.MethodPost, "/images/"+id+"/tag?repo="+url.QueryEscape(name), nil, nil)
}

// order returns what docker's create takes: the source's options, with what docker has chosen there made explicit.
func (r dockerRecords) order(c Container, image string, links map[string]object) object {
	config, host := maps.Clone(r.raw.Config), maps.Clone(r.raw.HostConfig)
	notes := maps.Collect(maps.All(r.is.HostConfig.Annotations))
	notes[originNote], notes[plannedNote], notes[placeholder.Annotation] = r.is.origin(), c.Planned, c.Staged("")
	host.set("Annotations", notes)
	host.set("Runtime", placeholder.Runtime)
	host.set("RestartPolicy", dockerPolicy{Name: "no"})
	if mode := r.is.HostConfig.NetworkMode; len(r.Networks) > 0 && links[mode] == nil { // "default", an id, or one that it has left
		host.set("NetworkMode", r.Networks[0].Name)
	}
	var ports map[string][]dockerPort
	_ = json.Unmarshal(host["PortBindings"], &ports) // there may be none
	for inner, bound := range r.is.NetworkSettings.Ports {
		chosen := len(ports[inner]) == 0 || slices.ContainsFunc(ports[inner], func(p dockerPort) bool {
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

// create makes the container, its networks and its volumes, and returns its id.
func (d docker) create(ctx context.Context, c Container, r Records, from dockerRecords, afresh bool) (string, error) {
	image, err := d.nameImage(ctx, c.Image, from.is.Config.Image)
	if err != nil {
		return "", err
	}
	for name, labels := range r.Labels { // docker keeps one that it has
		if err := dockerapi.Change(ctx, http.MethodPost, "/volumes/create", map[string]any{"Name": name, "Labels": labels}, nil); err != nil {
			return "", err
		}
	}
	networking.Lock()
	defer networking.Unlock()
	if err := writeHostFiles(r.HostFiles); err != nil {
		return "", err
	}
	var made struct{ ID string }
	for _, refused := range []bool{false, true} {
		var links map[string]object
		if links, err = d.joinLocked(ctx, from, afresh, refused); err == nil {
			err = dockerapi.Change(ctx, http.MethodPost, "/containers/create?name="+url.QueryEscape(c.Name), from.order(c, image, links), &made)
		}
		if !refusesWish(err) {
			return made.ID, err
		}
	}
	return "", errs.New(errs.Refused, "%w", err).WithNext("create the network here anew with a subnet of its own, or move the container with --mode cold")
}

// Import implements Manager.
func (d docker) Import(ctx context.Context, c Container, r Records, _ criushim.Dir) (*Arrival, error) {
	return d.seat(ctx, c, r, false)
}

// seat creates a container and starts it, which only makes its seat.
func (d docker) seat(ctx context.Context, planned Container, r Records, afresh bool) (*Arrival, error) {
	from, err := r.docker()
	if err != nil {
		return nil, err
	}
	dir := placeholder.Dir(planned.Staged(""))
	if err := dir.Prepare(); err != nil {
		return nil, err
	}
	id, err := d.create(ctx, planned, r, from, afresh)
	if err != nil {
		return nil, errs.Wrap(err, "create container %s", planned.Name)
	}
	c, err := d.Inspect(ctx, id)
	if err == nil && r.Restart != "" {
		err = writeNote(c.Home, policyNote, r.Restart)
	}
	if err != nil {
		return nil, err
	}
	log, err := beginLog(planned.Staged(StagedLog), c.Log)
	if err != nil {
		return nil, errs.New(errs.Failed, "put the container's log in place: %w", err)
	}
	conn, req, err := criushim.Dir(dir).Await(ctx, func() error { return d.Start(ctx, id) })
	if err != nil {
		return nil, errs.Wrap(err, "prepare container %s for its tree", planned.Name)
	}
	defer conn.Close()
	i, c, err := d.find(ctx, id)
	if pid, _ := dir.Pid(); err == nil && (c.Pid == 0 || c.Pid != pid) {
		err = errs.New(errs.Failed, "container %s has ended before its tree has come", c.Name)
	}
	if err != nil {
		return nil, err
	}
	c.Keep(planned)
	a := &Arrival{c: c, log: log, netns: c.NetNS(), Renumbered: renumbered(from.is, i)}
	usher, _ := proc.Stat(c.Monitor) // if it has died, so has the connection
	a.c.Monitor = usher.Parent
	var failed [3]error
	a.cfg, failed[0] = c.config()
	a.c.Cgroup, failed[1] = cgroup.Of(strconv.Itoa(c.Pid))
	a.Root, failed[2] = a.cfg.Root.Path, d.BlockStarts(c)
	if err := errors.Join(failed[:]...); err != nil {
		return nil, err
	}
	return a.open(conn, req.Runtime, a.c.Monitor, r.Streams)
}

// renumbered returns the addresses that a container has in place of those that it had.
func renumbered(was, is dockerContainer) map[netip.Addr]netip.Addr {
	all := map[netip.Addr]netip.Addr{}
	for name, now := range is.NetworkSettings.Networks {
		old := was.NetworkSettings.Networks[name]
		all[old.IPAddress], all[old.GlobalIPv6Address] = now.IPAddress, now.GlobalIPv6Address
	}
	maps.DeleteFunc(all, func(old, now netip.Addr) bool { return old == now || !old.IsValid() || !now.IsValid() })
	return all
}

// Create implements Restorer by a seat that gets no tree.
func (d docker) Create(ctx context.Context, planned Container, r Records, _ criushim.Dir) (Container, error) {
	a, err := d.seat(ctx, planned, r, true)
	if err != nil {
		return planned, err
	}
	c := a.Container()
	err = errors.Join(a.Place(), a.Placed())
	if a.Close(); err != nil {
		return c, err
	}
	ctx, cancel := context.WithTimeout(ctx, dockerapi.Timeout)
	defer cancel()
	var end struct{} // it comes when the container has ended
	if err := dockerapi.Call(ctx, http.MethodPost, containerAt(c.ID, "/wait"), nil, &end); err != nil {
		return c, err
	}
	c.Pid = 0
	return c, c.RemoveStaging()
}

// Settle implements Restorer.
func (docker) Settle(ctx context.Context, c Container) error {
	return placeholder.Dir(c.Staged("")).Settle(ctx)
}

// Remove implements Manager. It also removes the networks and the files that came with the container, unless another uses
// them.
func (d docker) Remove(ctx context.Context, c Container, _ criushim.Dir) error {
	if c.IsPlanned() {
		i, err := d.inspect(ctx, c.Name)
		if err != nil && !isMissing(err) {
			return err
		}
		if i.HostConfig.Annotations[plannedNote] == c.Planned {
			c.ID = i.ID
		}
	}
	if err := d.remove(ctx, c.ID); err != nil {
		return err
	}
	others, err := d.list(ctx)
	if err != nil {
		return err
	}
	for _, name := range c.Made {
		err := dockerapi.Change(ctx, http.MethodDelete, "/volumes/"+url.PathEscape(name), nil, nil)
		if err != nil && !isMissing(err) && errs.KindOf(err) != errs.Conflict { // another container has it
			return err
		}
	}
	return errors.Join(d.leaveNetworks(ctx, c.Networks), c.removeHostFiles(others))
}

// remove removes a container, if it is there.
func (docker) remove(ctx context.Context, id string) error {
	err := dockerapi.Change(ctx, http.MethodDelete, containerAt(id, "?force=1"), nil, nil)
	if err != nil && errs.KindOf(err) == errs.Conflict { // docker is removing it, because of --rm
		var end struct{}
		err = dockerapi.Call(ctx, http.MethodPost, containerAt(id, "/wait?condition=removed"), nil, &end)
	}
	if err != nil && !isMissing(err) {
		return err
	}
	return Unpin(id)
}

// Displace implements Restorer. containerd's image store does not tell where a writable layer is, so the whole root is kept
// as an archive.
func (d docker) Displace(ctx context.Context, id, store string, _ criushim.Dir) (aside string, err error) {
	c, err := d.Inspect(ctx, id)
	if isMissing(err) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	if aside, err = c.makeAside(store); err != nil {
		return "", err
	}
	if c.Layer != "" {
		err = renameInStore(store, c.Layer, filepath.Join(aside, StagedLayer))
	} else {
		err = d.download(ctx, containerAt(id, "/export"), filepath.Join(aside, "root.tar"))
	}
	if err == nil && c.Log != "" {
		err = copyLogs(c.Log, filepath.Join(aside, StagedLog))
	}
	if err = errs.Except(err, os.ErrNotExist); err != nil {
		return aside, errs.New(errs.Failed, "set the files of container %.12s aside: %w", id, err)
	}
	return aside, d.remove(ctx, id)
}

func (docker) download(ctx context.Context, path, file string) error {
	from, err := dockerapi.Stream(ctx, http.MethodGet, path, "", nil)
	if err != nil {
		return err
	}
	defer from.Close()
	return writeFrom(file, from)
}

// writeFrom writes a private file.
func writeFrom(file string, from io.Reader) error {
	to, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, from)
	return errors.Join(err, to.Close())
}

// innerPort returns the TCP port to which a published one leads, or "".
func (r dockerRecords) innerPort(published int) string {
	for inner, bound := range r.is.NetworkSettings.Ports {
		port, tcp := strings.CutSuffix(inner, "/tcp")
		if tcp && slices.ContainsFunc(bound, func(p dockerPort) bool { return p.HostPort == fmt.Sprint(published) }) {
			return port
		}
	}
	return ""
}
