package docker

import (
	"context"
	"os"
	"slices"

	workerapi "drover/worker/api"
	"drover/worker/driver/container/manager"
	"drover/worker/host/mounts"
)

// pluginDirs are where docker looks for compose.
var pluginDirs = []string{"/root/.docker", "/usr/local/lib/docker", "/usr/local/libexec/docker", "/usr/lib/docker", "/usr/libexec/docker"}

// checkProject refuses a compose project whose files or bind mounts would replace those of this host's containers, as when
// two hosts each keep a project in /srv/app.
func (d projects) checkProject(ctx context.Context, inv workerapi.Inventory) (found manager.Findings, err error) {
	c := inv.Container
	if c.Project == "" {
		return nil, nil
	}
	if !slices.ContainsFunc(pluginDirs, func(dir string) bool { return manager.Exists(dir + "/cli-plugins/docker-compose") }) {
		found.Undecided("package:docker-compose", "install the package docker-compose or docker-compose-plugin",
			"this host lacks docker compose, and cannot tell which files the project needs")
	}
	differing := slices.DeleteFunc(sortedKeys(c.Secrets), func(path string) bool {
		content, err := os.ReadFile(path)
		return err != nil || fileSum(c.Origin, content) == c.Secrets[path]
	})
	const fix = "give one of the projects another directory, or choose another target"
	all, err := d.list(ctx)
	for _, l := range all {
		p := projectIn(l.Labels)
		isMember := p.Name == c.Project && (len(c.Replaces) > 0 || !l.runs() || isRetired(p.Definitions))
		for _, path := range differing {
			switch {
			case isMember:
			case slices.Contains(p.Definitions, path):
				found.Refuse(fix, "container %s was created from another %s here", l.name(), path)
				return found, nil
			case p.Name != c.Project && l.reads(ctx, path):
				found.Undecided("differs:"+path, "make it equal on both hosts, or give each project its own", "container %s uses another %s here", l.name(), path)
			}
		}
		for _, m := range l.Mounts {
			if p.Name != c.Project && m.Type == "bind" && isWithin(inv.Spec.Found(), mounts.Resolve(m.Source)) {
				found.Refuse(fix, "%s comes with the project, and container %s has it mounted here", m.Source, l.name())
			}
		}
	}
	return found, err
}

// reads reports whether the container has a file mounted, or compose reads that for its project.
func (l dockerListed) reads(ctx context.Context, path string) bool {
	p := projectIn(l.Labels)
	return slices.ContainsFunc(l.Mounts, func(m dockerMount) bool { return m.Source == path }) || slices.Contains(p.EnvFiles, path) ||
		slices.Contains(p.Model(ctx).Read, path)
}

// isLeftoverOf reports whether the container has stayed here when its project left, as after a recovery.
func (i dockerContainer) isLeftoverOf(project string) bool {
	return project != "" && i.Config.Labels[projectLabel] == project && !i.lives() && isRetired(definitionsIn(i.Config.Labels))
}

// MakeWay implements manager.Projects.
func (d projects) MakeWay(ctx context.Context, name string) error {
	if old, err := d.inspect(ctx, name); err == nil && old.name() == name && old.isLeftoverOf(old.Config.Labels[projectLabel]) { // else docker refuses a second one
		return d.setAside(ctx, old.ID)
	}
	return nil
}
