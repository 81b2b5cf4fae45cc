package container

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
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
	"drover/worker/internal/container/dockerapi"
	"drover/worker/internal/host/mounts"
)

// docker is root's dockerd on this host, by its API. A container gets a new id on each host. This file runs containers,
// docker_source.go and docker_target.go judge a move, and docker_move.go carries it out.
type docker struct{}

// Annotations of a container that drover has created.
const (
	originNote  = "drover.origin"  // the id that it had on its first host
	plannedNote = "drover.planned" // its Container.Planned
)

// dockerContainer is what drover reads of `docker container inspect`.
type dockerContainer struct {
	ID, Name, Image, HostnamePath, LogPath, ProcessLabel, AppArmorProfile string

	RestartCount int
	State        struct {
		Running, Paused, Restarting, OOMKilled bool
		Pid, ExitCode                          int
		FinishedAt                             time.Time
	}
	GraphDriver struct{ Data struct{ UpperDir string } }
	Mounts      []dockerMount
	Config      struct {
		Image       string
		Tty         bool
		StopTimeout int
		StopSignal  StopSignal
		Labels      map[string]string
	}
	HostConfig struct {
		NetworkMode, PidMode, IpcMode, Runtime string
		Privileged, AutoRemove                 bool
		Links, VolumesFrom, CapAdd             []string
		DeviceRequests                         []struct{}
		Annotations                            map[string]string
		LogConfig                              struct{ Type string }
		RestartPolicy                          dockerPolicy
	}
	NetworkSettings struct {
		Ports    map[string][]dockerPort
		Networks map[string]dockerEndpoint
	}
}

type dockerMount struct {
	Type, Name, Source, Destination string
	RW                              bool
}

type dockerPort struct {
	HostIP   string `json:"HostIp"`
	HostPort string
}

type dockerPolicy struct {
	Name              string
	MaximumRetryCount int
}

// String returns the policy as --restart takes it, or "" for none.
func (p dockerPolicy) String() string {
	switch {
	case p.Name == "no":
		return ""
	case p.MaximumRetryCount > 0:
		return p.Name + ":" + strconv.Itoa(p.MaximumRetryCount)
	}
	return p.Name
}

// dockerEndpoint is a container's link to a network.
type dockerEndpoint struct {
	IPAddress, GlobalIPv6Address, Gateway, IPv6Gateway netip.Addr
	IPPrefixLen, GlobalIPv6PrefixLen                   int
}

func (e dockerEndpoint) addresses() []netip.Prefix {
	all := []netip.Prefix{netip.PrefixFrom(e.IPAddress, e.IPPrefixLen), netip.PrefixFrom(e.GlobalIPv6Address, e.GlobalIPv6PrefixLen)}
	return slices.DeleteFunc(all, func(p netip.Prefix) bool { return !p.IsValid() })
}

func (i dockerContainer) name() string   { return strings.TrimPrefix(i.Name, "/") }
func (i dockerContainer) origin() string { return cmp.Or(i.HostConfig.Annotations[originNote], i.ID) }

// bridges returns the names of its networks, unless it has the host's or none.
func (i dockerContainer) bridges() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(i.NetworkSettings.Networks)), func(name string) bool { return name == "host" || name == "none" })
}

// lives reports whether its first process does. docker goes on saying so if the shim has not seen it end.
func (i dockerContainer) lives() bool { return livesAs(i.State.Pid, i.ID) }

func containerAt(name string, more ...string) string {
	return "/containers/" + url.PathEscape(name) + strings.Join(more, "")
}

func (docker) inspect(ctx context.Context, name string) (dockerContainer, error) {
	i, err := dockerapi.Get[dockerContainer](ctx, containerAt(name, "/json"))
	if isMissing(err) {
		err = errs.New(errs.NotFound, "docker has no container %s on this host", name).WithNext("list them with `docker ps`")
	}
	return i, err
}

// Inspect implements Manager.
func (d docker) Inspect(ctx context.Context, name string) (Container, error) {
	i, err := d.inspect(ctx, name)
	if err != nil {
		return Container{}, err
	}
	return d.container(ctx, i)
}

func (d docker) container(ctx context.Context, i dockerContainer) (Container, error) {
	c := Container{
		Manager: workload.Docker, Name: i.name(), ID: i.ID, Image: strings.TrimPrefix(i.Image, "sha256:"), Runtime: "runc",
		Home: filepath.Dir(i.HostnamePath), Layer: i.GraphDriver.Data.UpperDir, Networks: i.bridges(), Definitions: definitionsIn(i.Config.Labels),
		Restart: strings.Replace(i.HostConfig.RestartPolicy.Name, "unless-stopped", "always", 1), Restarts: i.RestartCount, Restarting: i.State.Restarting,
		Finished: i.State.FinishedAt, ExitCode: i.State.ExitCode, OutOfMemory: i.State.OOMKilled, AutoRemove: i.HostConfig.AutoRemove,
		StopSignal: i.Config.StopSignal, StopTimeout: time.Duration(i.Config.StopTimeout) * time.Second,
	}
	if i.HostnamePath == "" { // it has never been started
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
		return c, nil
	}
	first, _ := proc.Stat(i.State.Pid) // the callers notice a process that has just ended
	c.Pid, c.Monitor = i.State.Pid, first.Parent
	if c.Bundle, _ = os.Readlink(proc.Path(c.Monitor, "cwd")); filepath.Base(c.Bundle) != c.ID { // its shim has died
		c.Bundle = "/run/containerd/io.containerd.runtime.v2.task/moby/" + c.ID
	}
	c.Layer = cmp.Or(c.Layer, upperOf(c.Pid))
	return c, nil
}

// upperOf returns the writable layer of a process's root, or "". containerd's image store does not tell it.
func upperOf(pid int) string {
	table, _ := mounts.Of(strconv.Itoa(pid)) // one that has ended has none
	for _, m := range table {
		for option := range strings.SplitSeq(m.VFSOptions, ",") {
			if dir, ok := strings.CutPrefix(option, "upperdir="); ok && m.Mountpoint == "/" {
				return dir
			}
		}
	}
	return ""
}

// dockerListed is what drover reads of `docker ps`.
type dockerListed struct {
	ID, State       string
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
func (docker) list(ctx context.Context, but ...string) ([]dockerListed, error) {
	all, err := dockerapi.Get[[]dockerListed](ctx, "/containers/json?all=1")
	return slices.DeleteFunc(all, func(l dockerListed) bool { return slices.Contains(but, l.ID) }), err
}

// Names implements Runner.
func (d docker) Names(ctx context.Context) (map[string]string, error) {
	all, err := d.list(ctx)
	names := map[string]string{}
	for _, l := range all {
		names[l.ID] = l.name()
	}
	return names, err
}

// find is inspect, with the directory in which drover's notes go with the container.
func (d docker) find(ctx context.Context, id string) (i dockerContainer, c Container, err error) {
	if i, err = d.inspect(ctx, id); err == nil {
		c, err = d.container(ctx, i)
	}
	return i, c, err
}

func (docker) setPolicy(ctx context.Context, id, policy string) error {
	name, count, _ := strings.Cut(policy, ":")
	retries, _ := strconv.Atoi(count) // none is 0
	return dockerapi.Change(ctx, http.MethodPost, containerAt(id, "/update"), map[string]any{"RestartPolicy": dockerPolicy{name, retries}}, nil)
}

// Disarm implements Manager.
func (d docker) Disarm(ctx context.Context, id string) error {
	i, c, err := d.find(ctx, id)
	policy := i.HostConfig.RestartPolicy.String()
	if isMissing(err) || err == nil && policy == "" {
		return nil
	}
	if err == nil {
		err = writeNote(c.Home, policyNote, policy)
	}
	if err != nil {
		return err
	}
	return d.setPolicy(ctx, id, "no")
}

// Rearm implements Manager.
func (d docker) Rearm(ctx context.Context, id string) (string, error) {
	_, c, err := d.find(ctx, id)
	if isMissing(err) {
		return "no", nil
	}
	if err == nil {
		err = errors.Join(d.unbar(c), c.restoreDefinitions())
	}
	if err != nil {
		return "", err
	}
	// A dockerd that follows one which has died stops the containers as a user would, and starts them again by their policies.
	if note, err := os.Stat(filepath.Join(c.Home, policyNote)); err == nil {
		began := dockerapi.Began()
		c.StoppedByUser = c.StoppedByUser && !(began.After(note.ModTime()) && c.Finished.After(began))
	}
	return restorePolicy(c.Home, c.StoppedByUser, func(policy string) error { return d.setPolicy(ctx, id, policy) })
}

// Start implements Manager.
func (docker) Start(ctx context.Context, id string) error {
	err := dockerapi.Change(ctx, http.MethodPost, containerAt(id, "/start"), nil, nil)
	if isMissing(err) { // the message becomes the cause of an end, which has no place for advice
		return errs.New(errs.NotFound, "%w; if it was removed, create it anew under its name, or remove the workload", err)
	}
	return err
}

// StartDisarmed implements Runner.
func (d docker) StartDisarmed(ctx context.Context, id string) error {
	c, err := d.Inspect(ctx, id)
	if err == nil {
		err = d.unbar(c)
	}
	if err != nil {
		return err
	}
	return d.Start(ctx, id)
}

// Stop implements Runner.
func (d docker) Stop(ctx context.Context, id string) error {
	if err := d.end(ctx, id, "/stop", 0); !isMissing(err) {
		return err
	}
	return nil
}

// Restart implements Runner.
func (d docker) Restart(ctx context.Context, id string, grace time.Duration) error {
	return d.end(ctx, id, "/restart", grace)
}

// end makes a call that waits for the container's program to exit. A grace of 0 is the container's own.
func (d docker) end(ctx context.Context, id, verb string, grace time.Duration) error {
	i, err := d.inspect(ctx, id)
	if err != nil {
		return err
	}
	if grace > 0 {
		verb += fmt.Sprint("?t=", int(grace.Round(time.Second).Seconds()))
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), dockerapi.Timeout+max(grace, time.Duration(i.Config.StopTimeout)*time.Second))
	defer cancel()
	return dockerapi.Call(ctx, http.MethodPost, containerAt(id, verb), nil, nil)
}

type dockerImage struct {
	ID   string
	Size int64
}

func (docker) image(ctx context.Context, name string) (dockerImage, error) {
	return dockerapi.Get[dockerImage](ctx, "/images/"+url.PathEscape(name)+"/json")
}

// HasImage implements Manager.
func (d docker) HasImage(ctx context.Context, id string) (bool, error) {
	_, err := d.image(ctx, "sha256:"+id)
	if isMissing(err) {
		return false, nil
	}
	return err == nil, err
}

// SaveImage implements Manager. The archive has no names, so that loading it takes none from another image.
func (docker) SaveImage(ctx context.Context, id string, to io.Writer) error {
	archive, err := dockerapi.Stream(ctx, http.MethodGet, "/images/sha256:"+id+"/get", "", nil)
	if err != nil {
		return err
	}
	defer archive.Close()
	_, err = io.Copy(to, archive)
	return err
}

// LoadImage implements Manager.
func (d docker) LoadImage(ctx context.Context, id string, from io.Reader) error {
	if err := dockerapi.Load(ctx, from); err != nil {
		return err
	}
	return hasLoaded(ctx, d, id)
}
