package docker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"drover/internal/errs"
	"drover/worker/driver/container/dockerapi"
	"drover/worker/driver/container/manager"
	"drover/worker/driver/container/placeholder"
)

// restNote has the manager.ProjectRest that has come with a container. It is put in place only when the container
// stays, so a rollback has nothing to undo, and nobody can start an ended container too early.
const restNote = "drover-project-rest"

// expectRest stores what has come with a new container, and keeps its retired compose files from returning before it does.
func (d projects) expectRest(ctx context.Context, c manager.Container, rest *manager.ProjectRest) error {
	if isRetired(c.Definitions) {
		if err := manager.RetireDefinitions(c); err != nil {
			return err
		}
	}
	if rest == nil {
		return nil
	}
	for _, id := range rest.Images {
		if has, err := d.HasImage(ctx, id); err != nil || !has {
			return cmp.Or[error](err, errs.New(errs.Conflict, "the project has got the image %.12s during the move", id).WithNext("try again"))
		}
	}
	text, err := json.Marshal(rest)
	return errors.Join(err, manager.WriteNote(c.Home, restNote, string(text)))
}

// placeRest names the images and creates the ended containers that have come with c. What docker refuses is only logged:
// the project runs, and compose can create such a container again.
func (d projects) placeRest(ctx context.Context, c manager.Container, project string) error {
	text, err := manager.ReadNote(c.Home, restNote)
	if err != nil || text == "" {
		return err
	}
	var rest manager.ProjectRest
	failed := []error{json.Unmarshal([]byte(text), &rest)}
	var ids []string
	for _, e := range rest.Ended {
		id, err := d.createEnded(ctx, e, project, rest.Names)
		if failed = append(failed, errs.Wrap(err, "create a container from image %.12s", e.Image)); id != "" {
			ids = append(ids, id)
		}
	}
	for name, id := range rest.Names {
		_, err := d.nameImage(ctx, project, id, name)
		failed = append(failed, errs.Wrap(err, "name image %s", name))
	}
	here, err := d.list(ctx)
	if failed = append(failed, err); slices.ContainsFunc(failed, isUnavailable) {
		return errors.Join(failed...)
	}
	failed = append(failed, d.forgetAbsent(ctx, rest, slices.DeleteFunc(here, func(l dockerListed) bool { return !l.isServiceOf(project) || slices.Contains(ids, l.ID) })))
	if err := errors.Join(failed...); err != nil {
		slog.Warn("a part of a compose project is missing here", "project", project, "error", err, "next", "docker compose up -d")
	}
	if err := cmp.Or(manager.SetEnded(c, ids), manager.WriteNote(c.Home, carrierNote, "")); err != nil {
		return err
	}
	return os.Remove(filepath.Join(c.Home, restNote))
}

// forgetAbsent clears away what this host has kept for services that a returning project no longer has. here lists its
// containers, without the ended ones that have just come. It does nothing if the source has had only a part of the project.
func (d projects) forgetAbsent(ctx context.Context, rest manager.ProjectRest, here []dockerListed) (err error) {
	running := slices.Concat(slices.Collect(maps.Values(rest.Running))...)
	here = slices.DeleteFunc(here, func(l dockerListed) bool { return slices.Contains(running, l.name()) })
	if rest.IsPartial || slices.ContainsFunc(here, dockerListed.runs) {
		return nil
	}
	for _, l := range here {
		if c, _ := d.Inspect(ctx, l.ID); c.ID != "" && c.IsBlocked() && isRetired(c.Definitions) { // compose could never start it
			err = errors.Join(err, d.setAside(ctx, l.ID))
		}
	}
	return errors.Join(err, manager.AwaitOnly(rest.Running))
}

// createEnded creates an ended container, and returns its id. An older one of the project makes way, and its files are set
// aside. If that runs or is newer, it stays, and the id is "".
func (d projects) createEnded(ctx context.Context, e manager.EndedContainer, project string, names map[string]string) (string, error) {
	from, err := parseRecords(manager.Records{Files: map[string][]byte{dockerFile: e.Records}})
	if err != nil {
		return "", err
	}
	name := from.is.name()
	switch old, err := d.inspect(ctx, name); {
	case manager.IsMissing(err) || err == nil && (old.name() != name || old.Config.Labels[projectLabel] != project):
	case err != nil || old.lives():
		return "", err
	case old.ID == e.ID || old.HostConfig.Annotations[copyNote] == e.ID:
		return old.ID, nil
	case old.Created.After(from.is.Created) && old.Created.After(from.is.State.FinishedAt): // it may be a member that is about to start
		return "", nil
	default:
		if err := d.setAside(ctx, old.ID); err != nil {
			return "", err
		}
	}
	if from.NetworkOf != "" {
		owner, err := d.inspect(ctx, from.NetworkOf)
		if from.ownerID = owner.ID; err != nil {
			return "", err
		}
	}
	networking.Lock()
	defer networking.Unlock()
	image := "sha256:" + e.Image
	if names[from.is.imageName()] == e.Image {
		if image, err = d.nameImage(ctx, project, e.Image, from.is.imageName()); err != nil {
			return "", err
		}
	}
	links, err := d.endedLinksLocked(ctx, from)
	var made struct{ ID string }
	if err == nil {
		err = dockerapi.Change(ctx, http.MethodPost, "/containers/create?name="+url.QueryEscape(name), from.endedOrder(e, image, links), &made)
	}
	return made.ID, err
}

func (d projects) setAside(ctx context.Context, id string) error {
	info, err := d.info(ctx)
	if err != nil {
		return err
	}
	store, err := info.store()
	if err == nil {
		_, err = d.Displace(ctx, id, store, "")
	}
	return err
}

// endedLinksLocked is joinLocked for an ended container, which has no addresses but those that its user has chosen.
func (d projects) endedLinksLocked(ctx context.Context, r dockerRecords) (map[string]object, error) {
	links := map[string]object{}
	for _, n := range r.Networks {
		h, err := d.host(ctx)
		if _, exists := h.network(n.Name); err == nil && !exists && d.makeNetwork(ctx, n, false) != nil { // its subnet is taken
			err = d.makeElsewhere(ctx, h, n, r.Networks)
		}
		here, unknown := d.network(ctx, n.Name)
		if err := cmp.Or(err, unknown); err != nil {
			return nil, err
		}
		links[n.Name] = r.link(here, r.is.static(n.Name))
	}
	return links, nil
}

// copyNote is the annotation with the id of the ended container from which one was created.
const copyNote = "drover.copy-of"

// endedOrder is order for an ended container, which needs nothing of drover's.
func (r dockerRecords) endedOrder(e manager.EndedContainer, image string, links map[string]object) object {
	config, host := r.order(manager.Container{}, image, links), object{}
	_ = json.Unmarshal(config["HostConfig"], &host) // order has just written it
	notes := maps.Collect(maps.All(r.is.HostConfig.Annotations))
	maps.DeleteFunc(notes, func(key, _ string) bool {
		return key == plannedNote || key == fixedNote || key == placeholder.Annotation
	})
	notes[copyNote], notes[imageNote] = e.ID, r.is.imageName()
	host.set("Annotations", notes)
	host.set("Runtime", strings.Replace(r.is.HostConfig.Runtime, placeholder.Runtime, "runc", 1))
	host.set("RestartPolicy", parsePolicy(cmp.Or(e.Restart, "no")))
	config.set("HostConfig", host)
	return config
}
