package docker

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	"drover/worker/driver/container/compose"
	"drover/worker/driver/container/dockerapi"
	"drover/worker/driver/container/manager"
)

// New returns the manager. It does not check that this host has it.
func New() manager.Manager {
	var m dockerManager
	return manager.Manager{
		Name: workload.Docker, CgroupMark: "/docker", HasCommand: true,
		Runner: m, Mover: m, Images: m, Restorer: m, Projects: m.projects(), HoldChecks: m.holdChecks, Log: logReader,
	}
}

// dockerManager implements the parts of manager.Manager, except for Projects.
type dockerManager struct{}

// Annotations of a container that drover has created.
const (
	originNote  = "drover.origin"  // the id that it had on its first host
	plannedNote = "drover.planned" // its Container.Planned
)

// dockerContainer is what drover reads of `docker container inspect`.
type dockerContainer struct {
	ID, Name, Image, HostnamePath, LogPath, ProcessLabel, AppArmorProfile string

	Created      time.Time
	RestartCount int
	State        struct {
		Running, Paused, Restarting, OOMKilled bool
		Pid, ExitCode                          int
		Error                                  string
		FinishedAt                             time.Time
	}
	GraphDriver struct{ Data struct{ UpperDir string } }
	Mounts      []dockerMount
	Config      struct {
		Image       string
		Tty         bool
		Healthcheck healthCheck
		StopTimeout int
		StopSignal  manager.StopSignal
		Labels      map[string]string
	}
	HostConfig struct {
		NetworkMode, PidMode, IpcMode, Runtime string
		Privileged, AutoRemove                 bool
		Links, VolumesFrom, CapAdd             []string
		DeviceRequests                         []struct{}
		Annotations                            map[string]string
		LogConfig                              struct{ Type string }
		RestartPolicy                          manager.RestartPolicy
	}
	NetworkSettings struct {
		Ports    map[string][]manager.PortBinding
		Networks map[string]dockerEndpoint
	}
}

type dockerMount struct {
	Type, Name, Source, Destination string
	RW                              bool
}

// dockerEndpoint is a container's link to a network.
type dockerEndpoint struct {
	IPAddress, GlobalIPv6Address, Gateway, IPv6Gateway netip.Addr
	IPPrefixLen, GlobalIPv6PrefixLen                   int
	NetworkID                                          string
	IPAMConfig                                         addressWish
}

func (e dockerEndpoint) addresses() []netip.Prefix {
	all := []netip.Prefix{netip.PrefixFrom(e.IPAddress, e.IPPrefixLen), netip.PrefixFrom(e.GlobalIPv6Address, e.GlobalIPv6PrefixLen)}
	return slices.DeleteFunc(all, func(p netip.Prefix) bool { return !p.IsValid() })
}

func (i dockerContainer) name() string   { return strings.TrimPrefix(i.Name, "/") }
func (i dockerContainer) origin() string { return cmp.Or(i.HostConfig.Annotations[originNote], i.ID) }

// bridges returns the sorted names of the container's networks, without "host" and "none".
func (i dockerContainer) bridges() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(i.NetworkSettings.Networks)), func(name string) bool { return name == "host" || name == "none" })
}

// lives reports whether the container's first process is alive. docker's own state says "running" also after an exit
// that the shim has missed.
func (i dockerContainer) lives() bool { return manager.LivesIn(i.State.Pid, i.ID) }

func containerAt(name string, more ...string) string {
	return "/containers/" + url.PathEscape(name) + strings.Join(more, "")
}

func (dockerManager) inspect(ctx context.Context, name string) (dockerContainer, error) {
	i, err := dockerapi.Get[dockerContainer](ctx, containerAt(name, "/json"))
	if manager.IsMissing(err) {
		err = errs.New(errs.NotFound, "docker has no container %s on this host", name).WithNext("list them with `docker ps`")
	}
	return i, err
}

// Inspect implements manager.Runner.
func (d dockerManager) Inspect(ctx context.Context, name string) (manager.Container, error) {
	i, err := d.inspect(ctx, name)
	if err != nil {
		return manager.Container{}, err
	}
	return d.container(ctx, i)
}

func (d dockerManager) container(ctx context.Context, i dockerContainer) (manager.Container, error) {
	c := manager.Container{
		Manager: workload.Docker, Name: i.name(), ID: i.ID, Image: strings.TrimPrefix(i.Image, "sha256:"), Runtime: "runc",
		Home: filepath.Dir(i.HostnamePath), Layer: i.GraphDriver.Data.UpperDir, Networks: i.bridges(), Definitions: definitionsIn(i.Config.Labels),
		Restart: strings.Replace(i.HostConfig.RestartPolicy.Name, "unless-stopped", "always", 1), Restarts: i.RestartCount, Restarting: i.State.Restarting,
		Finished: i.State.FinishedAt, ExitCode: i.State.ExitCode, OutOfMemory: i.State.OOMKilled, AutoRemove: i.HostConfig.AutoRemove,
		StopSignal: i.Config.StopSignal, StopTimeout: time.Duration(i.Config.StopTimeout) * time.Second, Compose: compose.Of(i.Config.Labels), StartError: i.State.Error,
	}
	if c.NetworkOwner = i.networkOwner(); i.HostnamePath == "" || c.NetworkOwner != "" { // it has never been started, or has the owner's
		info, err := d.info(ctx)
		if err != nil {
			return c, err
		}
		c.Home = filepath.Join(info.DockerRootDir, "containers", i.ID)
	}
	if c.Shm = filepath.Join(c.Home, "mounts", "shm"); i.HostConfig.LogConfig.Type == "json-file" {
		c.Log = filepath.Join(c.Home, i.ID+"-json.log")
	}
	if !i.lives() {
		var stored struct{ HasBeenManuallyStopped bool } // the API does not tell
		b, _ := os.ReadFile(filepath.Join(c.Home, "config.v2.json"))
		c.StoppedByUser = json.Unmarshal(b, &stored) == nil && stored.HasBeenManuallyStopped
		c.Ending = i.State.Running && !i.State.Restarting
		return c, nil
	}
	first, _ := proc.Stat(i.State.Pid) // the callers notice a process that has just ended
	c.Pid, c.Monitor = i.State.Pid, first.Parent
	if c.Bundle, _ = os.Readlink(proc.Path(c.Monitor, "cwd")); filepath.Base(c.Bundle) != c.ID { // its shim has died
		c.Bundle = "/run/containerd/io.containerd.runtime.v2.task/moby/" + c.ID
	}
	c.Layer = cmp.Or(c.Layer, manager.UpperDir(c.Pid))
	return c, nil
}

// dockerListed is what drover reads of `docker ps`.
type dockerListed struct {
	ID, State       string
	Image, ImageID  string
	Names           []string
	Labels          map[string]string
	Mounts          []dockerMount
	HostConfig      struct{ NetworkMode string }
	NetworkSettings struct{ Networks map[string]dockerEndpoint }
}

func (l dockerListed) name() string {
	if len(l.Names) == 0 {
		return l.ID
	}
	return filepath.Base(l.Names[0])
}

func (l dockerListed) runs() bool {
	return !slices.Contains([]string{"created", "exited", "dead"}, l.State)
}

func (l dockerListed) hasVolume(name string) bool {
	return slices.ContainsFunc(l.Mounts, func(m dockerMount) bool { return m.Type == "volume" && m.Name == name })
}

// list returns this host's containers, also those that have ended, except for those with certain ids.
func (dockerManager) list(ctx context.Context, but ...string) ([]dockerListed, error) {
	all, err := dockerapi.Get[[]dockerListed](ctx, "/containers/json?all=1")
	return slices.DeleteFunc(all, func(l dockerListed) bool { return slices.Contains(but, l.ID) }), err
}

// Names implements manager.Runner.
func (d dockerManager) Names(ctx context.Context) (map[string]string, error) {
	all, err := d.list(ctx)
	names := map[string]string{}
	for _, l := range all {
		names[l.ID] = l.name()
	}
	return names, err
}

// find returns docker's description of a container, and the Container that follows from it.
func (d dockerManager) find(ctx context.Context, id string) (i dockerContainer, c manager.Container, err error) {
	if i, err = d.inspect(ctx, id); err == nil {
		c, err = d.container(ctx, i)
	}
	return i, c, err
}

// parsePolicy reads what RestartPolicy.String returns.
func parsePolicy(policy string) manager.RestartPolicy {
	name, count, _ := strings.Cut(policy, ":")
	retries, _ := strconv.Atoi(count) // none is 0
	return manager.RestartPolicy{Name: name, MaximumRetryCount: retries}
}

func (dockerManager) setPolicy(ctx context.Context, id, policy string) error {
	return dockerapi.Change(ctx, http.MethodPost, containerAt(id, "/update"), map[string]any{"RestartPolicy": parsePolicy(policy)}, nil)
}

// Disarm implements manager.Runner.
func (d dockerManager) Disarm(ctx context.Context, id string) error {
	i, c, err := d.find(ctx, id)
	policy := i.HostConfig.RestartPolicy.String()
	if manager.IsMissing(err) || err == nil && policy == "" {
		return nil
	}
	if err == nil {
		err = manager.WriteNote(c.Home, manager.PolicyNote, policy)
	}
	if err != nil {
		return err
	}
	return d.setPolicy(ctx, id, "no")
}

// Rearm implements manager.Runner.
func (d dockerManager) Rearm(ctx context.Context, id string) (string, error) {
	i, c, err := d.find(ctx, id)
	if manager.IsMissing(err) {
		return "no", nil
	}
	if err == nil {
		err = d.projects().settle(ctx, c, i.Config.Labels[projectLabel])
	}
	if err != nil {
		return "", err
	}
	// After a crash, the next dockerd stops the containers as a user would, and starts them again by their policies.
	// Such a stop is not the user's.
	if note, err := os.Stat(filepath.Join(c.Home, manager.PolicyNote)); err == nil {
		began := dockerapi.Began()
		c.StoppedByUser = c.StoppedByUser && !(began.After(note.ModTime()) && c.Finished.After(began))
	}
	return manager.RestorePolicy(c.Home, c.StoppedByUser, func(policy string) error { return d.setPolicy(ctx, id, policy) })
}

// Start implements manager.Runner.
func (d dockerManager) Start(ctx context.Context, id string) error {
	err := d.startProgram(ctx, id)
	if manager.IsMissing(err) { // the message becomes the cause of an end, which has no place for advice
		return errs.New(errs.NotFound, "%w; if it was removed, create it anew under its name, or remove the service", err)
	}
	return err
}

// StartDisarmed implements manager.Runner.
func (d dockerManager) StartDisarmed(ctx context.Context, id string) error {
	c, err := d.Inspect(ctx, id)
	if err == nil {
		err = d.unblock(c)
	}
	if err != nil {
		return err
	}
	return d.Start(ctx, id)
}

// Stop implements manager.Runner.
func (d dockerManager) Stop(ctx context.Context, id string) error {
	i, err := d.inspect(ctx, id)
	if err == nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), dockerapi.Timeout+time.Duration(max(0, i.Config.StopTimeout))*time.Second)
		defer cancel()
		err = dockerapi.Call(ctx, http.MethodPost, containerAt(id, "/stop"), nil, nil)
	}
	if manager.IsMissing(err) {
		return nil
	}
	return err
}

type dockerImage struct {
	ID, Created string
	Size        int64
	Config      struct{ Labels map[string]string }
}

func (dockerManager) image(ctx context.Context, name string) (dockerImage, error) {
	return dockerapi.Get[dockerImage](ctx, "/images/"+url.PathEscape(name)+"/json")
}

// HasImage implements manager.Images.
func (d dockerManager) HasImage(ctx context.Context, id string) (bool, error) {
	_, err := d.imageOrStandIn(ctx, id)
	if manager.IsMissing(err) {
		return false, nil
	}
	return err == nil, err
}

// SaveImage implements manager.Images. The archive has no names, so that loading it takes none from another image.
func (d dockerManager) SaveImage(ctx context.Context, id string, to io.Writer) error {
	return d.SaveImages(ctx, []string{id}, to)
}

// SaveImages implements manager.Projects.
func (d dockerManager) SaveImages(ctx context.Context, ids []string, to io.Writer) error {
	query := url.Values{}
	for _, id := range ids {
		image, err := d.imageToSave(ctx, id)
		if err != nil {
			return err
		}
		query.Add("names", image.ID)
	}
	archive, err := dockerapi.Stream(ctx, http.MethodGet, "/images/get?"+query.Encode(), "", nil)
	if err != nil {
		return err
	}
	defer archive.Close()
	_, err = io.Copy(to, archive)
	return err
}

// LoadImage implements manager.Images.
func (d dockerManager) LoadImage(ctx context.Context, id string, from io.Reader) error {
	if err := dockerapi.Load(ctx, from); err != nil {
		return err
	}
	return manager.ImageLoaded(ctx, d, id)
}

// BlockStarts implements manager.Runner. docker has no option to refuse a start, but each start writes a file.
func (dockerManager) BlockStarts(c manager.Container) error { return manager.BlockFile(c.BlockPath()) }

// unblock undoes BlockStarts, and the block that manager.PinStarts sets up at a boot.
func (dockerManager) unblock(c manager.Container) error { return manager.UnblockFile(c.BlockPath()) }
