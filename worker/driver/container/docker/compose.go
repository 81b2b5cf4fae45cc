package docker

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"drover/internal/durable"
	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/driver/container/manager"
	"drover/worker/host/mounts"
)

// compose keeps a project in the labels of its containers, and in files of the host. Those are its start files, which
// replace a target's (package attached). The small ones are in a container's records too, for drills and for places such
// as /tmp: there a target gets only those that it lacks. They leave with the project.

const (
	projectLabel = "com.docker.compose.project"
	// maxHostFile bounds a file that comes along. A larger one must be on the target.
	maxHostFile = 1 << 20
)

func filesIn(label string) []string {
	return slices.DeleteFunc(strings.Split(label, ","), func(path string) bool { return !filepath.IsAbs(path) })
}

// definitionsIn returns the compose files that a container's labels name. If the first was renamed since, it returns
// the file that compose finds by itself instead.
func definitionsIn(labels map[string]string) []string {
	all := filesIn(labels[projectLabel+".config_files"])
	for _, name := range []string{"compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"} {
		if path := filepath.Join(labels[projectLabel+".working_dir"], name); len(all) > 0 && isGone(all[0]) && filepath.IsAbs(path) && !isGone(path) {
			all[0] = path
		}
	}
	return all
}

// isGone reports whether a compose file is missing, and not only retired.
func isGone(path string) bool { return !manager.Exists(manager.CurrentPath(path)) }

// hostFiles returns the project's files that are in the records of its containers: the small regular ones.
func (p parts) hostFiles() []string {
	return slices.DeleteFunc(p.outsideVolumes(slices.Concat(p.Definitions, p.settings(), p.mounted)), func(path string) bool {
		info, err := os.Stat(manager.CurrentPath(path))
		return err != nil || !info.Mode().IsRegular() || info.Size() > maxHostFile || !manager.IsHostPath(path)
	})
}

// fileSum returns a digest by which two hosts compare a file. It is salted with the container's first id, so that a
// secret cannot be looked up by its digest.
func fileSum(origin string, content []byte) string {
	return fmt.Sprintf("%.16x", sha256.Sum256(append([]byte(origin), content...)))
}

// readHostFiles reads files, each after the directories above it.
func readHostFiles(paths []string) (all []manager.HostFile, err error) {
	with := map[string]bool{}
	for _, path := range paths {
		for ; path != "/"; path = filepath.Dir(path) {
			with[path] = true
		}
	}
	for _, path := range slices.Sorted(maps.Keys(with)) {
		info, err := os.Stat(manager.CurrentPath(path))
		if err != nil {
			return nil, err
		}
		owner := info.Sys().(*syscall.Stat_t)
		f := manager.HostFile{Path: path, Mode: info.Mode() & (fs.ModeDir | fs.ModePerm), UID: int(owner.Uid), GID: int(owner.Gid)}
		if !info.IsDir() {
			f.Modified = info.ModTime().UTC()
			if f.Content, err = os.ReadFile(manager.CurrentPath(path)); err != nil {
				return nil, err
			}
		}
		all = append(all, f)
	}
	return all, nil
}

// writeHostFiles writes those files that this host lacks. One that is retired here is updated, and stays retired.
func writeHostFiles(all []manager.HostFile) error {
	for _, f := range all {
		if _, err := os.Lstat(f.Path); !errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if retired, err := os.Stat(f.Path + manager.Retired); err == nil && !f.Modified.IsZero() && !retired.ModTime().Before(f.Modified) {
			continue // it has come as a start file
		}
		var err error
		if f.Mode.IsDir() {
			err = os.Mkdir(f.Path, 0o700)
		} else {
			f.Path = manager.CurrentPath(f.Path)
			err = durable.Replace(f.Path, f.Content)
		}
		if err := errors.Join(err, os.Chown(f.Path, f.UID, f.GID), os.Chmod(f.Path, f.Mode.Perm())); err != nil {
			return errs.New(errs.Failed, "write %s: %w", f.Path, err)
		}
	}
	return nil
}

// project ties the container to the others of its compose project, and lists the files, volumes and images that come along.
func (e *examination) project(ctx context.Context) error {
	defer e.keepVolumes()
	p, err := e.projects().partsOf(ctx, e.is)
	if err != nil || p.Name == "" {
		return err
	}
	name, images := p.Name, []string{e.is.imageName()}
	if p.carrier == e.is.ID {
		images = append(images, p.imageNames()...)
		e.noteUnknown(p)
	}
	e.Report.Needs.Project = name
	if e.Report.Needs.Images, err = e.namedImages(ctx, images); err != nil {
		return err
	}
	for _, other := range e.others {
		if other.Labels[projectLabel] == name && other.runs() {
			e.Report.Mates = append(e.Report.Mates, manager.Peer{ID: other.ID, Name: other.name(), Why: "belong to the compose project " + name})
		}
	}
	for _, path := range p.hostFiles() {
		content, err := os.ReadFile(manager.CurrentPath(path))
		if err != nil {
			return err
		}
		if e.Report.Needs.Secrets == nil {
			e.Report.Needs.Secrets = map[string]string{}
		}
		e.Report.Needs.Secrets[path] = fileSum(e.Report.Needs.Origin, content)
	}
	for _, path := range e.Container.Definitions {
		if manager.IsLocal(path) {
			e.Note("", "%s gets the suffix %s here when the project has left, so that compose starts no second copy", path, manager.Retired)
		}
	}
	return e.projectVolumes(ctx, p)
}

// noteUnknown reports the project's files that may stay behind.
func (e *examination) noteUnknown(p parts) {
	if p.Err != nil {
		e.Undecided("project:"+p.Name, "make `docker compose config` work for root in "+p.Dir,
			"files of the project may stay behind, because compose cannot read it: %v", p.Err)
	}
	_, left := p.sources()
	for _, dir := range left {
		if isWithin(slices.Concat(e.Spec.Carried(), e.Spec.Shared()), dir) {
			continue
		}
		e.Undecided("stays:"+dir, "for it to move, "+e.Spec.AgainWith([]string{dir}),
			"the build context %s is large or outside the project, and stays here", dir)
	}
}

// checkHostFiles compares the files that can come along with this host's, unless they come as start files.
func checkHostFiles(c *workerapi.Container) (found manager.Findings) {
	if c.Project != "" {
		return nil
	}
	for _, path := range slices.Sorted(maps.Keys(c.Secrets)) {
		switch content, err := os.ReadFile(path); {
		case errors.Is(err, fs.ErrNotExist):
			found.Note("", "%s comes along", path)
		case err != nil:
			found.Refuse("remove it, or choose another target", "%s cannot come along: %v", path, err)
		case fileSum(c.Origin, content) != c.Secrets[path]:
			found.Undecided("differs:"+path, "compare it on both hosts; remove this one to have the source's come along",
				"this host has another %s, which the container gets", path)
		}
	}
	return found
}

// lackingHostFiles returns Container.HostFiles for an incoming container. A file that was retired here counts as this
// host's own.
func lackingHostFiles(c *workerapi.Container) map[string]string {
	lacks := func(path string) bool {
		_, err := os.Lstat(path)
		return errors.Is(err, fs.ErrNotExist)
	}
	all := map[string]string{}
	for path, sum := range c.Secrets {
		if manager.IsHostPath(path) && lacks(path) && lacks(path+manager.Retired) {
			all[path] = c.Origin + ":" + sum
			for dir := filepath.Dir(path); lacks(dir); dir = filepath.Dir(dir) {
				all[dir] = ""
			}
		}
	}
	return all
}

// removeHostFiles removes the files that came with a container, unless they were changed here or one of others needs them.
func removeHostFiles(ctx context.Context, c manager.Container, others []dockerListed) (err error) {
	for _, path := range slices.Backward(slices.Sorted(maps.Keys(c.HostFiles))) {
		origin, sum, isFile := strings.Cut(c.HostFiles[path], ":")
		if !isFile {
			_ = unix.Rmdir(path) // one with something in it stays
			continue
		}
		used := slices.ContainsFunc(others, func(l dockerListed) bool {
			dir := projectIn(l.Labels).Dir
			return dir != "" && mounts.Below(dir, path) || l.reads(ctx, path)
		})
		for _, file := range []string{path, path + manager.Retired} { // a member of its set that has left earlier may have retired it
			if content, unread := os.ReadFile(file); !used && unread == nil && fileSum(origin, content) == sum {
				err = errors.Join(err, errs.Except(os.Remove(file), fs.ErrNotExist), os.RemoveAll(path+manager.AwaySuffix))
			}
		}
	}
	return err
}

// Depart retires the compose files of a container that has moved away and was removed, unless they leave with it.
func (d dockerManager) Depart(ctx context.Context, c manager.Container) error {
	if len(c.Definitions) == 0 {
		return nil
	}
	retired := manager.RetireDefinitions(c)
	others, err := d.list(ctx)
	if err == nil { // another member of its set may have left since Remove has looked
		err = removeHostFiles(ctx, c, others)
	}
	return errors.Join(retired, err)
}
