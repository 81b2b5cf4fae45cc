package docker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"drover/internal/errs"
	"drover/worker/driver/container/dockerapi"
	"drover/worker/driver/container/manager"
	"drover/worker/host/mounts"
)

// An ended container of a project travels as its records and an image. If it has written to its own layer, that image is
// committed for the purpose. compose does not notice, because it compares a label with the service's image.

// layerLabel marks a committed image. Its value is the container's id, and the time at which that has ended.
const layerLabel = "drover.layer"

func isUnavailable(err error) bool { return err != nil && errs.KindOf(err) == errs.Unavailable }

// Rest implements manager.Projects.
func (d projects) Rest(ctx context.Context, id string) (*manager.ProjectRest, error) {
	i, err := d.inspect(ctx, id)
	r := manager.Records{Labels: map[string]map[string]string{}}
	if err == nil {
		err = d.exportProject(ctx, i, &r)
	}
	return r.Rest, err
}

// exportProject adds to a container's records what it carries for its project.
func (d projects) exportProject(ctx context.Context, i dockerContainer, r *manager.Records) error {
	p, err := d.partsOf(ctx, i)
	if err == nil {
		r.HostFiles, err = readHostFiles(p.hostFiles())
	}
	if err != nil || p.carrier != i.ID {
		return err
	}
	named, binds, err := d.idleVolumes(ctx, p)
	if err != nil {
		return err
	}
	rest := &manager.ProjectRest{Volumes: binds, Names: map[string]string{}, Running: map[string][]string{}, IsPartial: p.isPartial()}
	for name, v := range named {
		r.Labels[name], rest.Volumes = v.Labels, append(rest.Volumes, v.Mountpoint)
	}
	images, err := d.namedImages(ctx, p.imageNames())
	if err != nil {
		return err
	}
	for name, image := range images {
		rest.Names[name], rest.Images = image.ID, append(rest.Images, image.ID)
	}
	joins := func(l dockerListed) int { return strings.Count(l.HostConfig.NetworkMode, joinPrefix) }
	slices.SortStableFunc(p.ended, func(a, b dockerListed) int { return joins(a) - joins(b) }) // a network's owner is created first
	for _, l := range p.ended {
		switch ended, err := d.exportEnded(ctx, l.ID); {
		case err == nil:
			rest.Ended, rest.Images = append(rest.Ended, ended), append(rest.Images, ended.Image)
		case !manager.IsMissing(err): // else it, its image or its network was removed, and it could not start here either
			return errs.Wrap(err, "save container %s", l.name())
		}
	}
	for _, l := range p.running {
		rest.Images = slices.DeleteFunc(rest.Images, func(id string) bool { return id == bareID(l.ImageID) })
		for _, path := range definitionsIn(l.Labels) {
			rest.Running[path] = append(rest.Running[path], l.name())
		}
	}
	rest.Images, r.Rest = sortedSet(rest.Images), rest
	return nil
}

func isRetired(definitions []string) bool {
	return slices.ContainsFunc(definitions, func(path string) bool { return manager.CurrentPath(path) != path })
}

func (d projects) exportEnded(ctx context.Context, id string) (e manager.EndedContainer, err error) {
	all, err := d.describe(ctx, id)
	if err != nil {
		return e, err
	}
	c, err := d.container(ctx, all.is)
	if err == nil {
		_, err = d.noteNeighbours(ctx, c, &all)
	}
	if err != nil {
		return e, err
	}
	var failed [3]error
	e.Records, failed[0] = json.Marshal(all)
	e.Restart, failed[1] = manager.ReadNote(c.Home, manager.PolicyNote)
	e.Image, failed[2] = d.imageWithLayer(ctx, all.is)
	e.ID, e.Restart = id, cmp.Or(all.is.HostConfig.RestartPolicy.String(), e.Restart)
	return e, cmp.Or(failed[:]...)
}

// imageWithLayer returns the id of an image that has all files of an ended container.
func (d projects) imageWithLayer(ctx context.Context, i dockerContainer) (string, error) {
	if _, err := d.image(ctx, i.Image); err != nil || i.State.FinishedAt.IsZero() {
		return bareID(i.Image), err
	}
	mark := fmt.Sprint(i.ID, "@", i.State.FinishedAt.UnixNano())
	if made, err := d.committed(ctx); err != nil || made[mark] != "" {
		return bareID(made[mark]), err
	}
	type change struct{ Path string }
	changes, err := dockerapi.Get[[]change](ctx, containerAt(i.ID, "/changes"))
	if !slices.ContainsFunc(changes, func(c change) bool { // docker makes the mount points
		return !mounts.Below(c.Path, "/usr/sbin/docker-init") && !mounts.Below(c.Path, "/sbin/docker-init") &&
			!slices.ContainsFunc(i.Mounts, func(m dockerMount) bool { return mounts.Below(c.Path, m.Destination) })
	}) {
		return bareID(i.Image), err
	}
	var image struct{ ID string }
	d.removeCommitted(ctx, i)
	err = dockerapi.Call(ctx, http.MethodPost, "/commit?pause=0&container="+i.ID, map[string]any{"Labels": map[string]string{layerLabel: mark}}, &image)
	return bareID(image.ID), err
}

// committed returns the ids of the images that imageWithLayer has made, by their layerLabel.
func (projects) committed(ctx context.Context) (map[string]string, error) {
	images, err := dockerapi.Get[[]struct {
		ID     string
		Labels map[string]string
	}](ctx, "/images/json"+withLabel(layerLabel))
	all := map[string]string{}
	for _, image := range images {
		all[image.Labels[layerLabel]] = image.ID
	}
	return all, err
}

// removeCommitted removes the images that were committed for a container. What remains goes with `docker image prune`.
func (d projects) removeCommitted(ctx context.Context, i dockerContainer) {
	made, _ := d.committed(ctx)
	for mark, id := range made {
		if strings.HasPrefix(mark, i.ID) || id == i.Image { // docker keeps one that a container has
			_ = dockerapi.Change(ctx, http.MethodDelete, "/images/"+id+"?noprune=1", nil, nil)
		}
	}
}

func endedIDs(rest *manager.ProjectRest) (ids []string) {
	for _, e := range cmp.Or(rest, &manager.ProjectRest{}).Ended {
		ids = append(ids, e.ID)
	}
	return ids
}

// HandOver implements manager.Projects.
func (d projects) HandOver(ctx context.Context, c manager.Container, rest *manager.ProjectRest) error {
	if err := errors.Join(manager.SetEnded(c, endedIDs(rest)), manager.BlockEnded(c)); err != nil {
		return err
	}
	for _, id := range endedIDs(rest) {
		if i, err := d.inspect(ctx, id); err != nil || i.State.Running {
			return errs.New(errs.Conflict, "container %s was started or removed during the move", cmp.Or(i.name(), id)).WithNext("try again")
		}
	}
	return nil
}

// removeEnded removes the ended containers that have left with c, and returns their networks.
func (d projects) removeEnded(ctx context.Context, c manager.Container) (networks []string, err error) {
	for _, e := range manager.EndedContainers(c) {
		i, err := d.inspect(ctx, e.ID)
		if manager.IsMissing(err) || i.lives() {
			continue
		}
		if err == nil {
			err = d.remove(ctx, e.ID)
		}
		if err != nil {
			return nil, err
		}
		networks = append(networks, i.bridges()...)
		d.removeCommitted(ctx, i)
	}
	return networks, nil
}
