package docker

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	workerapi "drover/worker/api"
	"drover/worker/driver/container/dockerapi"
	"drover/worker/driver/container/manager"
)

// `docker compose up` creates a container anew if its image's name stands for another image. So a project takes its names
// along. If another container of the target has its image by such a name, the newer image gets the name: neither is then
// started on data that a later version has written.

// imageNote is the annotation with the name of a container's image, in case the container was created by the image's id.
const imageNote = "drover.image"

func (i dockerContainer) imageName() string {
	return cmp.Or(i.HostConfig.Annotations[imageNote], i.Config.Image)
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

func bareID(id string) string { return strings.TrimPrefix(id, "sha256:") }

// isTag reports whether a reference to an image is a name that docker can give to it, and no digest or id.
func isTag(name, id string) bool {
	return !strings.Contains(name, "@") && !strings.HasPrefix(name, "sha256:") && (len(name) < 12 || !strings.HasPrefix(id, name))
}

func (i dockerImage) created() time.Time {
	at, _ := time.Parse(time.RFC3339Nano, i.Created) // an image need not say
	return at
}

// namedImages returns the images that have these names here.
func (d dockerManager) namedImages(ctx context.Context, names []string) (map[string]workerapi.Image, error) {
	all := map[string]workerapi.Image{}
	for _, name := range sortedSet(names) {
		switch image, err := d.image(ctx, name); {
		case err == nil:
			all[name] = workerapi.Image{ID: bareID(image.ID), Created: image.created(), Bytes: image.Size}
		case isUnavailable(err): // other errors are about the name
			return nil, err
		}
	}
	return all, nil
}

// imageNames returns the names of the images of all services. The containers may know others than compose does now.
func (p parts) imageNames() []string {
	names := slices.Clone(p.Images)
	for _, l := range slices.Concat(p.running, p.ended) {
		names = append(names, l.Image)
	}
	return slices.DeleteFunc(names, func(name string) bool { return strings.HasPrefix(name, "sha256:") })
}

// otherUser returns the name of a container that has an image, or "". Those of one project count only while they run.
func (d dockerManager) otherUser(ctx context.Context, project string, image dockerImage) (string, error) {
	all, err := d.list(ctx)
	for _, l := range all {
		if l.ImageID == image.ID && (l.Labels[projectLabel] != project || l.runs()) {
			return l.name(), nil
		}
	}
	return "", err
}

// nameImage gives a name to an image if it may have it, and returns the reference with which to create a container: the
// name, or else the id. A container outside a project takes only a free name.
func (d dockerManager) nameImage(ctx context.Context, project, id, name string) (string, error) {
	own, err := d.imageOrStandIn(ctx, id)
	if err != nil || own.isStandIn() {
		return own.ID, err
	}
	has, err := d.image(ctx, name)
	byID := "sha256:" + id
	switch {
	case err == nil && has.ID == byID:
		return name, nil
	case !isTag(name, id) || err == nil && project == "":
		return byID, nil
	case err == nil:
		if user, err := d.otherUser(ctx, project, has); err != nil || user != "" && !own.created().After(has.created()) {
			return byID, err
		}
	case !manager.IsMissing(err):
		return "", err
	}
	return name, dockerapi.Change(ctx, http.MethodPost, "/images/"+byID+"/tag?repo="+url.QueryEscape(name), nil, nil)
}

// checkImageNames says what becomes of the names of a project's images here. It also returns the size of those that are
// missing, without the container's own.
func (d dockerManager) checkImageNames(ctx context.Context, c *workerapi.Container) (found manager.Findings, bytes int64, err error) {
	for _, name := range sortedKeys(c.Images) {
		want := c.Images[name]
		if has, _ := d.HasImage(ctx, want.ID); !has && want.ID != c.Image { // the next call fails too
			bytes += want.Bytes
		}
		has, err := d.image(ctx, name)
		if manager.IsMissing(err) && strings.Contains(name, "@") {
			found.Note("", "image %s arrives without its digest: the next `docker compose up` asks its registry", name)
		}
		if manager.IsMissing(err) || bareID(has.ID) == want.ID {
			continue
		}
		user, unlisted := d.otherUser(ctx, c.Project, has)
		const fix = "give the two versions names of their own, or update both"
		switch err = cmp.Or(err, unlisted); {
		case err != nil:
			return nil, 0, err
		case user == "":
			found.Note("", "image %.12s loses the name %s to the project's", bareID(has.ID), name)
		case want.Created.After(has.created()):
			found.Undecided("image:"+name, fix, "the name %s goes to the project's newer image, which container %s gets when it is created anew", name, user)
		default:
			found.Undecided("image:"+name, fix, "the name %s stays with the image of container %s, which is not older: the next `docker compose up` switches to that", name, user)
		}
	}
	return found, bytes, nil
}
