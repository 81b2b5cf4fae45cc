package service

import (
	"context"
	"slices"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/driver/container/compose"
	"drover/worker/driver/container/manager"
	"drover/worker/driver/supervisor"
	"drover/worker/records"
)

// How long a start waits at most.
const (
	ordersWithin   = 2 * time.Second  // for the orders to start the other members, which come one by one
	membersWithin  = 30 * time.Second // for the other members to be confirmed, and to have their addresses
	servicesWithin = 2 * time.Minute  // for the services that it depends on, or for a unit that stays in the foreground
	composeWithin  = 15 * time.Minute // for compose, which may pull images
)

// dueStart says since when the start of an ended member has been due.
type dueStart struct {
	epoch        migration.Epoch
	ended, since time.Time
	launch       *launch // of its own service, or nil
}

// launch is one run of compose, in the background. Its other fields are set before done is closed.
type launch struct {
	service string // "" if the project's unit runs it
	done    chan struct{}
	ended   time.Time
	err     error
}

func (l *launch) runs() bool {
	if l == nil {
		return false
	}
	select {
	case <-l.done:
		return false
	default:
		return true
	}
}

// Start takes the start of a member's container one step further. The caller repeats it while it reports waits.
func (c *composeProjects) Start(ctx context.Context, r records.Record) (waits bool, err error) {
	c.starting.Lock()
	id, waits, err := c.prepareLocked(ctx, r)
	if !waits {
		delete(c.due, r.Spec.Name)
	}
	c.starting.Unlock()
	if id != "" {
		err = supervisor.ManagerOf(r.Service.Manager).Runner.Start(ctx, id)
	}
	if own, _ := r.Place.Project(); id != "" && manager.IsMissing(err) { // `down` removes the network of a stopped container
		err = errs.New(errs.NotFound, "its container or network was removed: run `docker compose up -d --force-recreate %s` in %s", own.Name, own.Dir)
	}
	return waits, err
}

// prepareLocked returns the id of the container that docker is to start now, if any.
func (c *composeProjects) prepareLocked(ctx context.Context, r records.Record) (id string, waits bool, err error) {
	own, name := r.Place.Project()
	due := c.dueLocked(r)
	l := c.launches[own.Project]
	waited := time.Since(due.since)
	isLaunching := l.runs()
	all, err := c.list(ctx, 0)
	if err != nil {
		return "", waited < servicesWithin, err
	}
	is := all.Named(name)
	members := c.host.here.Store.Members(own.Project)
	if is.Runs() {
		return "", false, nil
	}
	if isLaunching || slices.ContainsFunc(members, func(m records.Record) bool { return c.holdsUp(m, waited) }) {
		return "", true, nil
	}
	unit, mayStart := c.host.attached.ProjectUnit(own.Project)
	d, _ := unit.Describe(ctx) // then compose is called without it
	hasLaunched := l != nil && l.ended.After(due.since)
	useUnit := d.File != "" && !hasLaunched && c.isAllDown(all.Of(own.Project), members)
	switch {
	case d.Changing && waited < composeWithin, d.Main != 0 && is.State != "exited" && time.Since(d.Began) < servicesWithin:
		return "", true, nil
	case due.launch != nil:
		return "", false, due.launch.err
	case hasLaunched && l.service == "" && (l.err != nil || is.State == "exited" && is.ID != r.Service.Name): // the unit has run it
		return "", false, l.err
	case is.ID != "" && (waited >= servicesWithin || !awaitsServices(all, own, members)):
		return is.ID, false, nil
	case is.ID != "", useUnit && !mayStart && waited < membersWithin:
	case useUnit && mayStart:
		c.launchLocked(own.Project, "", unit.Run)
	default:
		c.launchLocked(own.Project, own.Name, own.Up)
		due.launch = c.launches[own.Project]
	}
	return "", true, nil
}

func (c *composeProjects) dueLocked(r records.Record) *dueStart {
	if c.due == nil {
		c.due = map[string]*dueStart{}
		c.launches = map[string]*launch{}
	}
	if d, is := c.due[r.Spec.Name]; !is || d.epoch != r.Epoch || !d.ended.Equal(r.End.At) {
		c.due[r.Spec.Name] = &dueStart{r.Epoch, r.End.At, time.Now(), nil}
	}
	return c.due[r.Spec.Name]
}

func (c *composeProjects) launchLocked(name, service string, run func(context.Context) error) {
	l := &launch{service: service, done: make(chan struct{})}
	c.launches[name] = l
	c.host.here.Log.Info("compose creates containers that were removed", "project", name, "service", service)
	c.host.here.Go(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, composeWithin)
		defer cancel()
		defer close(l.done)
		l.err = run(ctx)
		l.ended = time.Now()
	})
}

// holdsUp reports whether a start that has waited so long has to wait for a member.
func (c *composeProjects) holdsUp(m records.Record, waited time.Duration) bool {
	lacksAddress := m.StartDue && m.Spec.Address != "" && m.AddressKept != c.host.boot
	isComing := m.State == workload.Starting || m.Asks || m.HasEnded() && m.Service.Returns || c.isUnconfirmed(m) || lacksAddress
	return isComing && waited < membersWithin || m.HasEnded() && !m.StartDue && waited < ordersWithin
}

// isAllDown reports whether the project's unit may run: it would disturb no container, and start none that has to stay down.
func (c *composeProjects) isAllDown(all compose.Containers, members []records.Record) bool {
	return !slices.ContainsFunc(all, compose.Container.Runs) &&
		!slices.ContainsFunc(members, func(m records.Record) bool { return !m.Armed(c.host.boot) })
}

// awaitsServices reports whether a service depends on one that is about to start, to become healthy or to complete.
func awaitsServices(all compose.Containers, own compose.Service, members []records.Record) bool {
	return slices.ContainsFunc(all.Before(own), func(other compose.Container) bool {
		if other.Runs() {
			return !other.IsHealthy() && all.Await(other.Service, compose.Healthy) || all.Await(other.Service, compose.Completed)
		}
		return slices.ContainsFunc(members, func(m records.Record) bool {
			_, name := m.Place.Project()
			return name == other.Name && m.HasEnded() && m.End.Restarts()
		})
	})
}
