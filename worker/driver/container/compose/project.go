// Package compose reads how the containers of compose projects are doing, has compose create missing ones, and recognises
// the calls of compose in units and scripts. Start with Service and List.
package compose

import (
	"context"
	"net/netip"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"drover/worker/driver/container/dockerapi"
)

const label = "com.docker.compose."

// Service is what the labels of a container say of its place in a project. It is zero for other containers.
type Service struct {
	Project  string   `json:"project"`
	Name     string   `json:"name"`
	Dir      string   `json:"dir,omitempty"`
	Files    []string `json:"files,omitempty"`
	EnvFiles []string `json:"env_files,omitempty"`
	Hash     string   `json:"hash,omitempty"` // of its configuration
	// Needs has the condition of each service in depends_on.
	Needs map[string]string `json:"needs,omitempty"`
}

// Conditions of depends_on.
const (
	Healthy   = "service_healthy"
	Completed = "service_completed_successfully"
)

var nameForm = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[a-z0-9][a-z0-9_-]{0,62}$`) })

// IsName reports whether a project can have that name. Such a name is safe on a command line.
func IsName(name string) bool { return nameForm().MatchString(name) }

// Of reads the labels of a container. One from `compose run`, or from an image that compose has built, is of no project.
func Of(labels map[string]string) Service {
	if !IsName(labels[label+"project"]) || labels[label+"oneoff"] != "False" {
		return Service{}
	}
	list := func(key string) []string {
		return strings.FieldsFunc(labels[label+key], func(r rune) bool { return r == ',' })
	}
	s := Service{
		Project: labels[label+"project"], Name: labels[label+"service"], Dir: labels[label+"project.working_dir"], Hash: labels[label+"config-hash"],
		Files: list("project.config_files"), EnvFiles: list("project.environment_file"), Needs: map[string]string{},
	}
	for _, entry := range list("depends_on") { // SERVICE:CONDITION:RESTART
		name, rest, _ := strings.Cut(entry, ":")
		s.Needs[name], _, _ = strings.Cut(rest, ":")
	}
	return s
}

// Container is a container of a project.
type Container struct {
	Service   Service
	ID, Name  string
	State     string // docker's: "created", "running", "restarting", "exited", …
	Health    string // "starting", "healthy", "unhealthy", or "" without a health check
	Published []netip.AddrPort
}

// Runs reports whether the container has processes.
func (c Container) Runs() bool { return c.State == "running" || c.State == "paused" }

// IsHealthy reports whether the container runs, and has passed its health check if it has one.
func (c Container) IsHealthy() bool { return c.Runs() && (c.Health == "" || c.Health == "healthy") }

// Containers is a list that is sorted by name.
type Containers []Container

// List returns the containers of all projects of this host, also those that have ended.
func List(ctx context.Context) (all Containers, err error) {
	listed, err := dockerapi.Get[[]struct {
		ID, State, Status string
		Names             []string
		Labels            map[string]string
		Ports             []struct {
			IP         netip.Addr
			PublicPort uint16
		}
	}](ctx, "/containers/json?all=1&filters="+url.QueryEscape(`{"label":["`+label+`project"]}`))
	for _, l := range listed {
		c := Container{Service: Of(l.Labels), ID: l.ID, State: l.State}
		for _, name := range l.Names {
			if path.Dir(name) == "/" { // the others are those of links
				c.Name = path.Base(name)
			}
		}
		if _, note, _ := strings.Cut(l.Status, " ("); l.State == "running" { // "Up 2 seconds (health: starting)"
			c.Health = strings.TrimPrefix(strings.TrimSuffix(note, ")"), "health: ")
		}
		for _, p := range l.Ports {
			if p.PublicPort != 0 {
				c.Published = append(c.Published, netip.AddrPortFrom(p.IP, p.PublicPort))
			}
		}
		if c.Service.Project != "" {
			all = append(all, c)
		}
	}
	slices.SortFunc(all, func(a, b Container) int { return strings.Compare(a.Name, b.Name) })
	return all, err
}

// Of returns the containers of one project.
func (all Containers) Of(project string) Containers {
	return slices.DeleteFunc(slices.Clone(all), func(c Container) bool { return c.Service.Project != project })
}

// Named returns the container with that name, or the zero Container.
func (all Containers) Named(name string) Container {
	if i := slices.IndexFunc(all, func(c Container) bool { return c.Name == name }); i >= 0 {
		return all[i]
	}
	return Container{}
}

// Before returns the containers that a service depends on, directly or through others.
func (all Containers) Before(s Service) (before Containers) {
	for next := []Service{s}; len(next) > 0; next = next[1:] {
		for _, c := range all.Of(s.Project) {
			if _, needs := next[0].Needs[c.Service.Name]; needs && c.Service.Name != s.Name && before.Named(c.Name).ID == "" {
				before, next = append(before, c), append(next, c.Service)
			}
		}
	}
	return before
}

// Await reports whether any container depends on a service with that condition.
func (all Containers) Await(s Service, condition string) bool {
	return slices.ContainsFunc(all.Of(s.Project), func(c Container) bool { return c.Service.Needs[s.Name] == condition })
}

// EndedWithDaemon reports whether a container that has ended at that time was probably stopped by a restart of dockerd.
func EndedWithDaemon(at time.Time) bool {
	gap := dockerapi.Began().Sub(at)
	return gap > 0 && gap < 5*time.Minute
}
