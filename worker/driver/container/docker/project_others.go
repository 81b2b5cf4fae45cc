package docker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"drover/worker/driver/container/compose"
	"drover/worker/driver/container/manager"
)

// A container may arrive without the others of its project: it has moved alone, they are no workloads, or they were not
// recovered. `docker compose up` would start those a second time, or without their data. So each container names the others
// in its records, and its compose files stay retired on a host that lacks one of them.

// othersNote has the projectOthers.Names that have come with a container. Like restNote, it takes effect only when the
// container stays.
const othersNote = "drover-project-others"

// projectOthers lists the other containers of a project that run on a host, or are away from it.
type projectOthers struct {
	Host  string              `json:"host"`
	Names map[string][]string `json:"names"` // by compose file
}

// othersOf returns the others of c's project, or nil. A restore point leaves out one-shots, because they are about to end.
func (d projects) othersOf(ctx context.Context, c manager.Container, isPoint bool) (*projectOthers, error) {
	if c.Compose.Project == "" {
		return nil, nil
	}
	listed, err := d.list(ctx, c.ID)
	if err != nil {
		return nil, err
	}
	all := compose.Containers{{Service: c.Compose}}
	for _, l := range listed {
		all = append(all, compose.Container{Service: compose.Of(l.Labels)})
	}
	others := &projectOthers{Names: map[string][]string{}}
	for _, path := range c.Definitions {
		others.Names[path] = manager.RetiredContainers(path)
	}
	for _, l := range listed {
		if !l.isServiceOf(c.Compose.Project) || !l.runs() || isPoint && all.Await(compose.Of(l.Labels), compose.Completed) {
			continue
		}
		for _, path := range definitionsIn(l.Labels) {
			others.Names[path] = append(others.Names[path], l.name())
		}
	}
	others.Host, err = os.Hostname()
	return others, err
}

// expect stores the list with the new container c. It does not if c is restored on a host that has had the project ever
// since, and so knows better. o may be nil.
func (o *projectOthers) expect(c manager.Container) error {
	if host, _ := os.Hostname(); o == nil || o.Host == host && !isRetired(c.Definitions) {
		return nil
	}
	text, err := json.Marshal(o.Names)
	return errors.Join(err, manager.WriteNote(c.Home, othersNote, string(text)))
}

// settling is held while a container settles in its project. Otherwise it could note another as absent that has just settled.
var settling sync.Mutex

// settle completes the project of a container that stays on this host, allows its starts, and gives it back to compose.
func (d projects) settle(ctx context.Context, c manager.Container, name string) error {
	if name != "" {
		settling.Lock()
		defer settling.Unlock()
	}
	if err := cmp.Or(d.placeRest(ctx, c, name), manager.UnblockEnded(c)); err != nil {
		return err
	}
	if err := d.awaitOthers(ctx, c); err != nil {
		return err
	}
	return errors.Join(d.unblock(c), manager.RestoreDefinitions(c))
}

// awaitOthers retires the compose files for the containers in c's othersNote that this host lacks. One that is only arriving,
// or was left behind here, has retired them itself.
func (d projects) awaitOthers(ctx context.Context, c manager.Container) error {
	text, err := manager.ReadNote(c.Home, othersNote)
	if err != nil || text == "" {
		return err
	}
	var others map[string][]string
	here, err := d.list(ctx)
	if err := errors.Join(err, json.Unmarshal([]byte(text), &others)); err != nil {
		return err
	}
	for path, names := range others {
		for _, name := range names {
			isValid := manager.IsHostPath(path) && manager.IsSecretName(name)
			if isValid && !slices.ContainsFunc(here, func(l dockerListed) bool { return l.name() == name }) {
				err = errors.Join(err, manager.AwaitAbsent(path, name))
			}
		}
	}
	if err != nil {
		return err
	}
	return os.Remove(filepath.Join(c.Home, othersNote))
}
