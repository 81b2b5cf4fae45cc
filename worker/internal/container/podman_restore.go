package container

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"
	"strings"

	"drover/internal/errs"
	"drover/worker/internal/container/criushim"
)

// Save implements Restorer.
func (p podman) Save(ctx context.Context, c Container, dir criushim.Dir) (Records, error) {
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
func (p podman) Displace(ctx context.Context, id, store string, dir criushim.Dir) (aside string, err error) {
	c, err := p.Inspect(ctx, id)
	if isMissing(err) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	if aside, err = c.makeAside(store); err != nil {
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
func (p podman) Create(ctx context.Context, c Container, r Records, dir criushim.Dir) (Container, error) {
	a, err := p.Import(ctx, c, r, dir)
	if err != nil {
		return c, err
	}
	err = a.Place()
	if a.Close(); err != nil {
		return c, err
	}
	if err := awaitRestore(ctx, c, dir); err != nil {
		return c, err
	}
	deleteInRuntime(ctx, c)
	_, err = p.Inspect(ctx, c.ID)
	return c, errors.Join(err, c.RemoveStaging())
}

// Settle implements Restorer. Inspect waits for podman's restore.
func (podman) Settle(context.Context, Container) error { return nil }

// Layers implements Restorer.
func (podman) Layers(ctx context.Context, image, _ string) ([]string, error) {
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
