package podman

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	workerapi "drover/worker/api"
	"drover/worker/driver/container/manager"
)

// recordFiles are the files of podman's checkpoint archive that describe the container.
var recordFiles = []string{configFile, specFile, "network.status", "checkpoint/descriptors.json"}

const configFile, specFile = "config.dump", "spec.dump"

// Plan implements manager.Mover.
func (p podmanManager) Plan(ctx context.Context, inv workerapi.Inventory) (c manager.Container, err error) {
	in := inv.Container
	if err := manager.Validate(in); err != nil {
		return c, err
	}
	info, err := p.info(ctx)
	if err != nil {
		return c, err
	}
	found, err := p.checkNames(ctx, inv, info)
	if err := cmp.Or(err, manager.Refusal(found)); err != nil {
		return c, err
	}
	c = manager.Container{ID: in.ID, Image: in.Image, Runtime: in.Runtime, Store: info.Store.GraphRoot, Unit: in.Unit}
	c.Bundle = filepath.Join(c.Store, "overlay-containers", c.ID, "userdata")
	c.Log, c.Shm = filepath.Join(c.Bundle, "ctr.log"), filepath.Join(c.Bundle, "shm")
	c.Made = manager.MissingVolumes(inv.Spec)
	c.Brought, _, err = p.compareSecrets(ctx, in)
	return c, err
}

// Export implements manager.Mover.
func (p podmanManager) Export(ctx context.Context, c manager.Container, dir manager.ShimDir) (manager.Records, error) {
	r, policy, err := p.export(ctx, c, dir)
	return r, cmp.Or(err, manager.StillDisarmed(policy))
}

// export gets a container's records by a checkpoint that the CRIU shim leaves empty. policy is the restart policy that
// they have, or "" if the container is disarmed or has none.
func (p podmanManager) export(ctx context.Context, c manager.Container, dir manager.ShimDir) (r manager.Records, policy string, err error) {
	ctx, cancel := context.WithTimeout(ctx, podmanTime)
	defer cancel()
	archive := filepath.Join(c.Bundle, "drover-export.tar") // on the disk: podman puts the log and /dev/shm into it
	defer os.Remove(archive)
	defer os.Remove(filepath.Join(c.Bundle, "devshm-checkpoint.tar"))
	if err := finish(p.command(ctx, dir, "container", "checkpoint", "--leave-running", "--compress=none",
		"--ignore-rootfs", "--ignore-volumes", "--export="+archive, c.ID)); err != nil {
		return r, policy, err
	}
	if r.Files, err = readRecords(archive); err != nil {
		return r, policy, errs.New(errs.Failed, "read what podman has exported: %w", err)
	}
	cfg, err := c.Config()
	if err != nil {
		return r, policy, err
	}
	// The target's podman would look for this host's network namespace whenever the container is stopped.
	netns, _ := cfg.Namespace("network")
	r.Files[specFile] = bytes.ReplaceAll(r.Files[specFile], []byte(`"`+netns+`"`), []byte(`""`))
	var config struct {
		Restart      string `json:"restart_policy"`
		Retries      int    `json:"restart_retries"`
		NamedVolumes []struct{ VolumeName string }
	}
	if err := json.Unmarshal(r.Files[configFile], &config); err != nil {
		return r, policy, errs.New(errs.Failed, "read what podman has exported: %w", err)
	}
	if config.Restart != "no" {
		policy = config.Restart
	}
	if policy != "" && config.Retries > 0 {
		policy += ":" + strconv.Itoa(config.Retries)
	}
	r.Labels = map[string]map[string]string{}
	for _, v := range config.NamedVolumes {
		volume, err := inspect[manager.NamedVolume](ctx, "volume", v.VolumeName)
		if err != nil {
			return r, policy, err
		}
		r.Labels[v.VolumeName] = volume.Labels
	}
	if err := p.exportSecrets(ctx, c, &r); err != nil {
		return r, policy, err
	}
	if r.Streams, err = monitorStreams(c); err == nil {
		r.Restart, err = manager.ReadNote(c.Bundle, manager.PolicyNote)
	}
	return r, policy, err
}

func readRecords(archive string) (map[string][]byte, error) {
	f, err := os.Open(archive)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	files := map[string][]byte{}
	for in := tar.NewReader(f); ; {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			return files, nil
		}
		if err == nil && slices.Contains(recordFiles, h.Name) {
			files[h.Name], err = io.ReadAll(in)
		}
		if err != nil {
			return nil, err
		}
	}
}

// writeRecords writes an archive that podman takes for a checkpoint. It has no images: no CRIU can restore from it.
func writeRecords(archive string, files map[string][]byte) (err error) {
	const inventory = "checkpoint/inventory.img"
	var b bytes.Buffer
	out := tar.NewWriter(&b)
	add := func(name string, content []byte) {
		err = errors.Join(err, out.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(content))}))
		_, _ = out.Write(content) // Close fails if this has
	}
	add(inventory, nil)
	for _, name := range recordFiles {
		if content, ok := files[name]; ok {
			add(name, content)
		}
	}
	return errors.Join(err, out.Close(), os.WriteFile(archive, b.Bytes(), 0o600))
}

// nameImage makes sure that the name of the container's image exists here, because podman would otherwise pull it. If
// another local image has that name, it keeps the name and the container uses the image's id.
func (p podmanManager) nameImage(ctx context.Context, c manager.Container, r manager.Records) error {
	var named struct{ ID, RootfsImageID, RootfsImageName string }
	var all map[string]json.RawMessage
	b := r.Files[configFile]
	if errors.Join(json.Unmarshal(b, &named), json.Unmarshal(b, &all)) != nil || named.ID != c.ID || named.RootfsImageID != c.Image {
		return errs.New(errs.Invalid, "the records that came are not those of container %.12s", c.ID)
	}
	has, err := p.HasImage(ctx, cmp.Or(named.RootfsImageName, c.Image))
	switch {
	case err != nil || has && named.RootfsImageName != "":
		return err
	case !has && !strings.Contains(named.RootfsImageName, "@"): // a digest cannot be given to an image
		return p.ask(ctx, nil, "image", "tag", "--", c.Image, named.RootfsImageName)
	}
	all["rootfsImageName"] = json.RawMessage(`"` + c.Image + `"`)
	r.Files[configFile], err = json.Marshal(all)
	return err
}

// labelVolumes makes the named volumes that have labels, or that the container mounts no more. podman makes the others
// with the container.
func (p podmanManager) labelVolumes(ctx context.Context, c manager.Container, r manager.Records) error {
	for _, name := range c.Made {
		if labels, mounted := r.Labels[name]; len(labels) == 0 && mounted {
			continue
		}
		args := []string{"volume", "create", name}
		for key, value := range r.Labels[name] {
			args = append(args, "--label="+key+"="+value)
		}
		if err := p.ask(ctx, nil, args...); err != nil {
			return err
		}
	}
	return nil
}

// Import implements manager.Mover.
func (p podmanManager) Import(ctx context.Context, c manager.Container, r manager.Records, dir manager.ShimDir) (*manager.Arrival, error) {
	archive := filepath.Join(string(dir), "records.tar")
	defer os.Remove(archive)
	if err := p.nameImage(ctx, c, r); err != nil {
		return nil, err
	}
	if err := errors.Join(p.labelVolumes(ctx, c, r), p.makeSecrets(ctx, r), writeRecords(archive, r.Files)); err != nil {
		return nil, err
	}
	deleteOrphan(ctx, c.ID)
	// The command must survive this worker, as the restore does. It ends when the CRIU shim does.
	cmd := p.command(context.WithoutCancel(ctx), dir, "container", "restore", "--ignore-rootfs", "--ignore-volumes", "--import="+archive)
	group, err := inUnit(cmd, c.Unit)
	if err != nil {
		return nil, err
	}
	defer group.Close()
	ctx, cancel := context.WithTimeoutCause(ctx, podmanTime, errs.New(errs.Timeout, "podman has not begun its restore in %s", podmanTime))
	defer cancel()
	ctx, ended := context.WithCancelCause(ctx)
	defer ended(nil)
	conn, req, err := dir.Await(ctx, func() error { return startIn(ctx, dir, cmd, ended) })
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	cfg, err := c.Config()
	if err == nil {
		err = errors.Join(p.BlockStarts(c), noteForRearm(c, r), keepSecrets(c, cfg, r))
	}
	if err != nil {
		return nil, err
	}
	c.Layer = filepath.Join(filepath.Dir(cfg.Root.Path), "diff")
	netns, _ := cfg.Namespace("network")
	created := manager.Created{Root: req.Root, Container: c, Config: cfg, NetNS: netns}
	return created.Open(conn, req.Runtime, cmd.Process.Pid, r.Streams)
}

// noteForRearm saves the health check interval and the restart policy, which Rearm applies after the move.
func noteForRearm(c manager.Container, r manager.Records) error {
	var config struct {
		Healthcheck struct {
			Test     [1]string
			Interval time.Duration
		}
	}
	err := json.Unmarshal(r.Files[configFile], &config)
	if h := config.Healthcheck; err == nil && h.Interval > 0 && h.Test[0] != "" && !strings.EqualFold(h.Test[0], "none") {
		err = manager.WriteNote(c.Bundle, healthNote, h.Interval.String())
	}
	if err == nil && r.Restart != "" {
		err = manager.WriteNote(c.Bundle, manager.PolicyNote, r.Restart)
	}
	return err
}

// startIn starts a command that holds the lock of dir, and calls ended with the reason of its end.
func startIn(ctx context.Context, dir manager.ShimDir, cmd *exec.Cmd, ended func(error)) error {
	lock, err := lockDir(ctx, string(dir))
	if err != nil {
		return err
	}
	defer lock.Close()
	log, err := os.Create(filepath.Join(string(dir), "log"))
	if err != nil {
		return err
	}
	defer log.Close()
	cmd.Stdin, cmd.Stderr = lock, log
	if err := start(cmd); err != nil {
		return failure(cmd, err, nil)
	}
	go func() {
		err := cmd.Wait()
		said, _ := os.ReadFile(log.Name()) // the exit code is the reason then
		ended(failure(cmd, err, said))
	}()
	return nil
}

// awaitRestore waits until a restore that has failed has ended, and unmounts what its runtime has left.
func awaitRestore(ctx context.Context, c manager.Container, dir manager.ShimDir) error {
	lock, err := lockDir(ctx, string(dir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	lock.Close()
	// podman does not know what a runtime leaves when its restore fails or is killed. Mostly there is nothing.
	for _, state := range []string{c.Bundle, "/run/runc/" + c.ID} {
		_ = unix.Unmount(filepath.Join(state, "criu-root"), unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
	}
	return nil
}

// deleteInRuntime removes the runtime's own record of a container, if it has one.
func deleteInRuntime(ctx context.Context, c manager.Container) {
	_ = exec.CommandContext(ctx, filepath.Base(c.Runtime), "delete", "--force", c.ID).Run()
}

// Remove implements manager.Mover.
func (p podmanManager) Remove(ctx context.Context, c manager.Container, dir manager.ShimDir) error {
	if err := awaitRestore(ctx, c, dir); err != nil { // one that goes on may not have made the container yet
		return err
	}
	if err := p.ask(ctx, nil, "container", "rm", "--force", "--ignore", "--time=0", c.ID); err != nil {
		if _, still := p.Inspect(ctx, c.ID); !manager.IsMissing(still) { // it complains of the block or a dead monitor, and removes it
			return err
		}
	}
	deleteInRuntime(ctx, c)
	if err := manager.UnpinStarts(c.ID); err != nil {
		return err
	}
	for _, name := range c.Made {
		if err := p.ask(ctx, nil, "volume", "rm", name); err != nil && !manager.IsMissing(err) {
			return err
		}
	}
	return p.removeSecrets(ctx, c)
}

// monitorStreams finds the pipes of a container's stdin, stdout and stderr among the descriptors of conmon, which has
// made them in this order. The container's first process may have closed its own ends.
func monitorStreams(c manager.Container) (s manager.Streams, err error) {
	first, err := proc.Stat(c.Pid)
	if err != nil {
		return s, err
	}
	err = proc.EachDescriptor(first.Parent, func(d proc.Descriptor) error {
		var link unix.Stat_t
		open := unix.Lstat(d.Path(), &link) == nil
		switch name := d.Object(); {
		case !open || !strings.HasPrefix(name, "pipe:"):
		case link.Mode&0o200 != 0:
			s[0] = name
		case s[1] == "":
			s[1] = name
		default:
			s[2] = name
		}
		return nil
	})
	if out, _ := os.Readlink(proc.Path(c.Pid, "fd/1")); s[2] == "" && out != s[1] { // the monitor has closed one that nobody has
		s[1], s[2] = "", s[1]
	}
	return s, err
}

// AwaitLog implements manager.Mover. conmon writes the log itself, with no daemon to wait for.
func (podmanManager) AwaitLog(context.Context, manager.Container) {}

// Depart implements manager.Mover. Package supervisor retires a container's Quadlet files.
func (podmanManager) Depart(context.Context, manager.Container) error { return nil }
