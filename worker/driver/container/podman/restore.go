package podman

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"

	"drover/internal/errs"
	"drover/worker/driver/container/manager"
)

// Save implements manager.Restorer.
func (p podmanManager) Save(ctx context.Context, c manager.Container, dir manager.ShimDir) (manager.Records, error) {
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

// Displace implements manager.Restorer.
func (p podmanManager) Displace(ctx context.Context, id, store string, dir manager.ShimDir) (aside string, err error) {
	c, err := p.Inspect(ctx, id)
	if manager.IsMissing(err) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	if aside, err = c.MakeAside(store); err != nil {
		return "", err
	}
	for part, path := range map[string]string{manager.StagedLayer: c.Layer, manager.StagedLog: c.Log} {
		if path == "" {
			continue
		}
		if err := manager.RenameInStore(store, path, filepath.Join(aside, part)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return aside, errs.New(errs.Failed, "set the files of container %.12s aside: %w", id, err)
		}
	}
	return aside, p.Remove(ctx, c, dir)
}

// Create implements manager.Restorer by a restore that gets no tree.
func (p podmanManager) Create(ctx context.Context, c manager.Container, r manager.Records, dir manager.ShimDir) (manager.Container, error) {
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

// Settle implements manager.Mover. Inspect waits for podman's restore.
func (podmanManager) Settle(context.Context, manager.Container) error { return nil }

// Layers implements manager.Images.
func (podmanManager) Layers(ctx context.Context, image, _ string) ([]string, error) {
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

// InnerPort returns the container's TCP port to which a published port leads, or "" if the records publish no such port.
func InnerPort(r manager.Records, port int) string {
	var config struct {
		Ports []struct {
			Inner    int `json:"container_port"`
			Outer    int `json:"host_port"`
			Range    int
			Protocol string
		} `json:"newPortMappings"`
	}
	if json.Unmarshal(r.Files[configFile], &config) != nil {
		return ""
	}
	for _, p := range config.Ports {
		if port >= p.Outer && port < p.Outer+max(p.Range, 1) && (p.Protocol == "" || strings.Contains(p.Protocol, "tcp")) {
			return strconv.Itoa(p.Inner + port - p.Outer)
		}
	}
	return ""
}
