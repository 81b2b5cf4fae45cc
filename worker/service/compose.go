package service

import (
	"context"
	"slices"
	"sync"
	"time"

	"drover/internal/model/workload"
	"drover/worker/driver/container/compose"
	"drover/worker/records"
)

// composeProjects looks after a host's projects. For a workload of no project its methods do nothing, and it may be nil.
type composeProjects struct {
	host *Host

	mu       sync.Mutex // guards the next three
	all      compose.Containers
	listedAt time.Time
	last     report

	starting sync.Mutex           // guards the next two
	due      map[string]*dueStart // by workload
	launches map[string]*launch   // by project
}

// list returns the containers of all projects, as they were at most maxAge ago.
func (c *composeProjects) list(ctx context.Context, maxAge time.Duration) (compose.Containers, error) {
	c.mu.Lock()
	all := c.all
	isRecent := time.Since(c.listedAt) < maxAge
	c.mu.Unlock()
	if isRecent {
		return all, nil
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	all, err := compose.List(ctx)
	if err == nil {
		c.mu.Lock()
		c.all = all
		c.listedAt = time.Now()
		c.mu.Unlock()
	}
	return all, err
}

// Runs reports whether a container runs under the name of an ended member's.
func (c *composeProjects) Runs(ctx context.Context, r records.Record) bool {
	_, name := r.Place.Project()
	if name == "" {
		return false
	}
	all, _ := c.list(ctx, time.Second) // the follower notices a dockerd that is down
	return all.Named(name).Runs()
}

// Describe completes the Project of a status. It does not wait for docker.
func (c *composeProjects) Describe(st workload.Status) {
	if st.Project == nil {
		return
	}
	c.mu.Lock()
	all := c.all.Of(st.Project.Name)
	last := c.last
	c.mu.Unlock()
	workloads := map[string]string{} // by container
	for _, m := range c.host.here.Store.Members(st.Project.Name) {
		s, name := m.Place.Project()
		workloads[name] = m.Spec.Name
		if all.Named(name).ID == "" {
			all = append(all, compose.Container{Service: s, ID: m.Service.Name, Name: name})
		}
	}
	r := c.host.here.Store.Get(st.Name)
	own, _ := r.Place.Project()
	for _, other := range all.Before(own) {
		if name := workloads[other.Name]; name != "" {
			st.Project.After = append(st.Project.After, name)
		}
	}
	slices.Sort(st.Project.After)
	st.Project.Grew, st.Project.Done = last.grew[own.Project], last.done[st.Name] && r.HasEnded()
}

// Lacks says what a member that has just started lacks before those that depend on it may start, or "".
func (c *composeProjects) Lacks(ctx context.Context, r records.Record) string {
	own, name := r.Place.Project()
	if name == "" {
		return ""
	}
	switch all, err := c.list(ctx, time.Second/4); {
	case err != nil:
		return err.Error()
	case !all.Named(name).IsHealthy() && all.Await(own, compose.Healthy):
		return "it has not passed its health check"
	}
	return ""
}
