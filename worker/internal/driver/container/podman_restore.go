package container

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/worker/internal/driver/container/standin"
)

// Save implements Restorer.
func (p podman) Save(ctx context.Context, c Container, dir standin.Dir) (Records, error) {
	r, policy, err := p.export(ctx, c, dir)
	if err != nil || policy == "" {
		return r, err
	}
	var config map[string]json.RawMessage
	if err := json.Unmarshal(r.Files[configFile], &config); err != nil {
		return r, err
	}
	delete(config, "restart_retries")
	config["restart_policy"], r.Restart = json.RawMessage(`"no"`), policy
	r.Files[configFile], err = json.Marshal(config)
	return r, err
}

// Displace implements Restorer.
func (p podman) Displace(ctx context.Context, id, store string, dir standin.Dir) (aside string, err error) {
	c, err := p.Inspect(ctx, id)
	switch {
	case isMissing(err):
		return "", nil
	case err != nil:
		return "", err
	case c.Pid != 0:
		return "", errs.New(errs.Conflict, "container %.12s runs on this host", id).WithNext("stop it with `podman stop %.12s`", id)
	}
	aside = filepath.Join(store, fmt.Sprintf("set-aside-by-drover-%.12s-%s", id, time.Now().UTC().Format("20060102-150405.000")))
	if err := os.Mkdir(aside, 0o700); err != nil {
		return "", err
	}
	for part, path := range map[string]string{StagedLayer: c.Layer, StagedLog: c.Log} {
		if path == "" {
			continue
		}
		if err := renameInStore(store, path, filepath.Join(aside, part)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return aside, errs.New(errs.Failed, "set the files of container %.12s aside: %w", id, err)
		}
	}
	return aside, p.Remove(ctx, c, dir)
}

// Create implements Restorer by a restore that gets no tree.
func (p podman) Create(ctx context.Context, c Container, r Records, dir standin.Dir) error {
	a, err := p.Import(ctx, c, r, dir)
	if err != nil {
		return err
	}
	err = a.Place()
	if a.Close(); err != nil {
		return err
	}
	if err := awaitRestore(ctx, c, dir); err != nil {
		return err
	}
	deleteInRuntime(ctx, c)
	_, err = p.Inspect(ctx, c.ID)
	return errors.Join(err, c.RemoveStaging())
}

// Layers implements Restorer.
func (podman) Layers(ctx context.Context, image string) ([]string, error) {
	i, err := inspect[struct {
		GraphDriver struct {
			Data struct{ UpperDir, LowerDir string }
		}
	}](ctx, "image", image)
	dirs := i.GraphDriver.Data
	if err == nil && dirs.UpperDir == "" {
		err = errs.New(errs.Refused, "podman does not keep image %.12s as layers of an overlay", image).WithNext("use the storage driver overlay")
	}
	return strings.FieldsFunc(dirs.UpperDir+":"+dirs.LowerDir, func(r rune) bool { return r == ':' }), err
}

// pinRules bars a container at each boot, before podman-restart.service or anybody else can start it (tmpfiles.d(5)).
const pinRules = `# drover keeps restore points of this container. If this host goes down, it may be recovered on another one, so after a
# boot it starts here only when the cluster has confirmed that. drover start WORKLOAD asks for it.
# If drover is gone, remove this file and the directory that it names.
r!- %[1]s
d! %[1]s 0700
f! %[2]s 0600 - - - see %[3]s
`

func pinFile(id string) string { return "/etc/tmpfiles.d/drover-" + id + ".conf" }

// Pin keeps a container from being started after the host's next boot, until Manager.Rearm.
func Pin(c Container) error {
	if HasPin(c.ID) {
		return nil
	}
	quoted := func(path string) string { return strconv.Quote(strings.ReplaceAll(path, "%", "%%")) }
	bar := filepath.Join(c.Bundle, barName)
	if err := os.MkdirAll(filepath.Dir(pinFile(c.ID)), 0o755); err != nil {
		return err
	}
	return durable.ReplaceShared(pinFile(c.ID), fmt.Appendf(nil, pinRules, quoted(bar), quoted(filepath.Join(bar, "README")), pinFile(c.ID)), 0o644)
}

// Unpin undoes Pin.
func Unpin(id string) error { return errs.Except(os.Remove(pinFile(id)), fs.ErrNotExist) }

// HasPin reports whether Pin has taken effect, and Unpin has not.
func HasPin(id string) bool {
	_, err := os.Lstat(pinFile(id))
	return err == nil
}
