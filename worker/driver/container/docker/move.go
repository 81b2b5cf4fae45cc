package docker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"strconv"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/worker/driver/container/dockerapi"
	"drover/worker/driver/container/manager"
	"drover/worker/driver/container/placeholder"
	"drover/worker/files/volumes"
	"drover/worker/tree/cgroup"
)

// Export implements manager.Mover.
func (d dockerManager) Export(ctx context.Context, c manager.Container, _ manager.ShimDir) (manager.Records, error) {
	r, policy, err := d.export(ctx, c, false)
	return r, cmp.Or(err, manager.StillDisarmed(policy))
}

// Save implements manager.Restorer.
func (d dockerManager) Save(ctx context.Context, c manager.Container, _ manager.ShimDir) (manager.Records, error) {
	r, policy, err := d.export(ctx, c, true)
	if r.Restart = cmp.Or(policy, r.Restart); err == nil && manager.HasPin(c.ID) {
		err = manager.SetEnded(c, endedIDs(r.Rest))
	}
	return r, err
}

// describe returns the records of a container and its networks.
func (d dockerManager) describe(ctx context.Context, id string) (all dockerRecords, err error) {
	if all.Container, err = dockerapi.Get[json.RawMessage](ctx, containerAt(id, "/json")); err == nil {
		err = json.Unmarshal(all.Container, &all.is)
	}
	if err != nil {
		return all, err
	}
	for _, name := range all.is.bridges() {
		n, err := d.network(ctx, name)
		if err != nil {
			return all, err
		}
		all.Networks = append(all.Networks, n)
	}
	return all, nil
}

// export returns a running container's records, and its restart policy unless it is disarmed.
func (d dockerManager) export(ctx context.Context, c manager.Container, isPoint bool) (r manager.Records, policy string, err error) {
	all, err := d.describe(ctx, c.ID)
	if err == nil {
		r.JoinedBy, err = d.noteNeighbours(ctx, c, &all)
	}
	if err == nil {
		all.Others, err = d.projects().othersOf(ctx, c, isPoint)
	}
	if err != nil {
		return r, "", err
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
	r.Streams, unread[0] = manager.RuncStreams(c)
	r.Restart, unread[1] = manager.ReadNote(c.Home, manager.PolicyNote)
	unread[2] = d.projects().exportProject(ctx, all.is, &r)
	return r, all.is.HostConfig.RestartPolicy.String(), errors.Join(err, errors.Join(unread[:]...))
}

// create makes the container, its networks and its volumes, and returns its id.
func (d dockerManager) create(ctx context.Context, c manager.Container, r manager.Records, from dockerRecords, afresh bool) (string, error) {
	networking.Lock() // also because another member may have another image of the same name
	defer networking.Unlock()
	image, err := d.nameImage(ctx, projectIn(from.is.Config.Labels).Name, c.Image, from.is.imageName())
	if err != nil {
		return "", err
	}
	from.is.HostConfig.Annotations = maps.Collect(maps.All(from.is.HostConfig.Annotations))
	from.is.HostConfig.Annotations[imageNote] = from.is.imageName()
	for name, labels := range r.Labels { // docker keeps one that it has
		if err := dockerapi.Change(ctx, http.MethodPost, "/volumes/create", map[string]any{"Name": name, "Labels": labels}, nil); err != nil {
			return "", err
		}
	}
	if err := writeHostFiles(r.HostFiles); err != nil {
		return "", err
	}
	var made struct{ ID string }
	links, err := d.joinLocked(ctx, from, afresh)
	if err == nil {
		err = dockerapi.Change(ctx, http.MethodPost, "/containers/create?name="+url.QueryEscape(c.Name), from.order(c, image, links), &made)
	}
	return made.ID, err
}

// Import implements manager.Mover.
func (d dockerManager) Import(ctx context.Context, c manager.Container, r manager.Records, _ manager.ShimDir) (*manager.Arrival, error) {
	return d.startPlaceholder(ctx, c, r, false)
}

// startPlaceholder creates a container with drover's runtime and starts it. The start runs no program: it only creates
// the placeholder process that the restored tree replaces. afresh says that no tree will come, so the container may get
// other addresses.
func (d dockerManager) startPlaceholder(ctx context.Context, planned manager.Container, r manager.Records, afresh bool) (*manager.Arrival, error) {
	from, err := parseRecords(r)
	if err != nil {
		return nil, err
	}
	dir := placeholder.Dir(planned.Staged(""))
	if err := dir.Prepare(); err != nil {
		return nil, err
	}
	joined, err := d.awaitOwner(ctx, &from, afresh)
	if err != nil {
		return nil, errs.Wrap(err, "create container %s", planned.Name)
	}
	defer func() { _ = joined() }() // only after another error
	id, err := d.create(ctx, planned, r, from, afresh)
	if err != nil {
		return nil, errs.Wrap(err, "create container %s", planned.Name)
	}
	c, err := d.Inspect(ctx, id)
	if err == nil && r.Restart != "" {
		err = manager.WriteNote(c.Home, manager.PolicyNote, r.Restart)
	}
	if err == nil {
		err = cmp.Or(d.projects().expectRest(ctx, c, r.Rest), from.Others.expect(c))
	}
	if err != nil {
		return nil, err
	}
	log, err := beginLog(planned.Staged(manager.StagedLog), c.Log)
	if err != nil {
		return nil, errs.New(errs.Failed, "put the container's log in place: %w", err)
	}
	conn, req, err := manager.ShimDir(dir).Await(ctx, func() error { return d.startNow(ctx, id) })
	if err != nil {
		return nil, errs.Wrap(err, "prepare container %s for its processes", planned.Name)
	}
	defer conn.Close()
	i, c, err := d.find(ctx, id)
	if pid, _ := dir.Pid(); err == nil && (c.Pid == 0 || c.Pid != pid) {
		err = errs.New(errs.Failed, "container %s has ended before its processes have come", c.Name)
	}
	if err != nil {
		return nil, err
	}
	c.Keep(planned)
	created := manager.Created{Container: c, ReplayLog: log.replay, NetNS: c.NetNS(), Renumbered: renumbered(from.is, i)}
	subreaper, _ := proc.Stat(c.Monitor) // if it has died, so has the connection
	created.Container.Monitor = subreaper.Parent
	var failed [3]error
	created.Config, failed[0] = c.Config()
	created.Container.Cgroup, failed[1] = cgroup.Of(strconv.Itoa(c.Pid))
	created.Root, failed[2] = created.Config.Root.Path, d.BlockStarts(c)
	if err := errors.Join(errors.Join(failed[:]...), joined()); err != nil {
		return nil, err
	}
	return created.Open(conn, req.Runtime, created.Container.Monitor, r.Streams)
}

// renumbered maps a container's addresses on the source to its addresses here, where the two differ.
func renumbered(was, is dockerContainer) map[netip.Addr]netip.Addr {
	all := map[netip.Addr]netip.Addr{}
	for name, now := range is.NetworkSettings.Networks {
		old := was.NetworkSettings.Networks[name]
		all[old.IPAddress], all[old.GlobalIPv6Address] = now.IPAddress, now.GlobalIPv6Address
	}
	maps.DeleteFunc(all, func(old, now netip.Addr) bool { return old == now || !old.IsValid() || !now.IsValid() })
	return all
}

// Create implements manager.Restorer by starting a placeholder, putting the files in place, and letting the
// placeholder end.
func (d dockerManager) Create(ctx context.Context, planned manager.Container, r manager.Records, _ manager.ShimDir) (manager.Container, error) {
	briefPlaceholders.Store(planned.Staged(""), true)
	defer briefPlaceholders.Delete(planned.Staged(""))
	a, err := d.startPlaceholder(ctx, planned, r, true)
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

// Settle implements manager.Mover.
func (dockerManager) Settle(ctx context.Context, c manager.Container) error {
	return placeholder.Dir(c.Staged("")).Settle(ctx)
}

// Remove implements manager.Mover. It also removes the networks and the files that came with the container, unless another uses
// them.
func (d dockerManager) Remove(ctx context.Context, c manager.Container, _ manager.ShimDir) error {
	if c.IsPlanned() {
		i, err := d.inspect(ctx, c.Name)
		if err != nil && !manager.IsMissing(err) {
			return err
		}
		if i.HostConfig.Annotations[plannedNote] == c.Planned {
			c.ID = i.ID
		}
	}
	networks, err := d.projects().removeEnded(ctx, c)
	if err == nil {
		err = d.remove(ctx, c.ID)
	}
	if err != nil {
		return err
	}
	others, err := d.list(ctx)
	if err != nil {
		return err
	}
	for _, name := range c.Made {
		err := dockerapi.Change(ctx, http.MethodDelete, "/volumes/"+url.PathEscape(name), nil, nil)
		if err != nil && !manager.IsMissing(err) && errs.KindOf(err) != errs.Conflict { // another container has it
			return err
		}
	}
	return errors.Join(d.leaveNetworks(ctx, sortedSet(append(networks, c.Networks...))), removeHostFiles(ctx, c, others))
}

// remove removes a container, if it is there.
func (dockerManager) remove(ctx context.Context, id string) error {
	err := dockerapi.Change(ctx, http.MethodDelete, containerAt(id, "?force=1"), nil, nil)
	if err != nil && errs.KindOf(err) == errs.Conflict { // docker is removing it, because of --rm
		var end struct{}
		err = dockerapi.Call(ctx, http.MethodPost, containerAt(id, "/wait?condition=removed"), nil, &end)
	}
	if err != nil && !manager.IsMissing(err) {
		return err
	}
	return manager.UnpinStarts(id)
}

// Displace implements manager.Restorer. containerd's image store does not tell where a writable layer is, so the whole root is kept
// as an archive.
func (d dockerManager) Displace(ctx context.Context, id, store string, _ manager.ShimDir) (aside string, err error) {
	c, err := d.Inspect(ctx, id)
	if manager.IsMissing(err) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	if aside, err = c.MakeAside(store); err != nil {
		return "", err
	}
	if c.Layer != "" {
		err = manager.RenameInStore(store, c.Layer, filepath.Join(aside, manager.StagedLayer))
	} else {
		err = d.download(ctx, containerAt(id, "/export"), filepath.Join(aside, "root.tar"))
	}
	if err == nil && c.Log != "" {
		err = copyLogs(c.Log, filepath.Join(aside, manager.StagedLog))
	}
	if err = errs.Except(err, os.ErrNotExist); err == nil {
		err = (&volumes.Volume{Host: aside, Shared: true}).Sync()
	}
	if err != nil {
		return aside, errs.New(errs.Failed, "set the files of container %.12s aside: %w", id, err)
	}
	return aside, d.remove(ctx, id)
}

func (dockerManager) download(ctx context.Context, path, file string) error {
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
