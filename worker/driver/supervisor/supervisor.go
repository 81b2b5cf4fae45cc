// Package supervisor controls the service managers that start and restart programs. When an adopted tree moves away,
// its end on the source must not make the manager start a second copy.
//
// To disarm a service is to prevent every start of it, and to rearm it is to undo that. To pin a service is to prevent
// starts only after the host's next boot.
//
// Of finds what supervises a tree. A Manager can be disarmed; see systemd.go and container.go. known.go lists the
// managers that cannot, whose trees are not adopted.
package supervisor

import (
	"context"
	"strconv"

	"drover/internal/errs"
	"drover/internal/model/restart"
	"drover/internal/model/workload"
)

// Service identifies a tree to its service manager. The zero value means an unsupervised tree.
type Service struct {
	Manager string `json:"manager"` // "systemd", "docker" or "podman"
	Name    string `json:"name"`    // as the manager calls it: "redis-server.service"
	// Unit is the unit of systemd that a container belongs to, if any.
	Unit string `json:"unit,omitempty"`
}

// Systemd returns the systemd service with that name, which may omit ".service". For "" it returns the zero Service.
func Systemd(unit string) Service {
	if unit == "" {
		return Service{}
	}
	return Service{Manager: systemdName, Name: workload.UnitName(unit)}
}

func (s Service) String() string { return s.Manager + "'s " + s.Name }

// IsUnit reports whether the service is a unit of systemd, or belongs to one. Such a service exists without a tree.
func (s Service) IsUnit() bool { return s.Manager == systemdName || s.Unit != "" }

// Manager starts and restarts services. Every method is idempotent, also across a crash.
type Manager interface {
	// Disarm prevents every start of the service: by restart, boot, dependency or command. Its processes keep running,
	// and may then be paused indefinitely or killed.
	Disarm(ctx context.Context, name string) error
	// Rearm undoes Disarm. If the service runs, the manager supervises it as before.
	Rearm(ctx context.Context, name string) (State, error)
	// Pin prevents the service from starting after the host's next boot. It has no effect until then.
	Pin(ctx context.Context, name string) error
	// Unpin undoes Pin.
	Unpin(ctx context.Context, name string) error
	// Runs reports whether the service runs or is starting, and its main pid, or 0 if unknown.
	Runs(ctx context.Context, name string) (main int, runs bool, err error)
	// Start starts the service, and does not wait until it runs.
	Start(ctx context.Context, name string) error
	// Stop ends the service and returns when it has ended.
	Stop(ctx context.Context, name string) error
	// Offer returns what this host has for an incoming service.
	Offer(ctx context.Context, name string) (Offer, error)
	// TakeOver makes the manager supervise a running tree as the service, without starting anything. The tree must be
	// in the service's cgroup, and its root a child of init. The service stays disarmed until Rearm.
	TakeOver(ctx context.Context, name string, root int) error
}

// Offer describes how a host's manager has configured a service whose tree is about to move there. The zero value means
// that the manager does not know the service.
type Offer struct {
	Cgroup string // below the mount point; its processes live there when it runs
	Runs   bool   // the service is already running here
	Off    bool   // the host does not start it when it boots
	// Restarts says that it has a restart policy here.
	Restarts bool
	// PidFile is the path that the manager reads its main pid from, or "".
	PidFile string
	// Hardening has a line for each setting that confines it here.
	Hardening string
}

// State describes a service that has been rearmed.
type State struct {
	Restart string // systemd's Restart= policy: "no", "always", "on-failure", …
	Wanted  bool   // a start was refused or cancelled while it was disarmed, perhaps that of a boot
	Exit    Exit   // of its last main process
}

// Exit is how a process has ended.
type Exit = restart.Exit

// Restarts reports whether the manager would have restarted the service after exit e, had it not been disarmed. SIGTERM
// counts as a deliberate stop, as by `systemctl stop`.
func (s State) Restarts(e Exit) bool { return restart.ManagerPolicy(s.Restart).Restarts(e) }

// manager returns the service's Manager.
func (s Service) manager() (Manager, error) {
	if s.Manager == systemdName {
		return systemd{}, nil
	}
	if HasManager(s.Manager) {
		return containers{ManagerOf(s.Manager).Runner, s.Unit}, nil
	}
	return nil, errs.New(errs.Failed, "this release does not know the service manager %q", s.Manager).WithNext("upgrade drover on this host")
}

// call calls f with the service's Manager. what names the operation in an error message, with %s for the service.
func (s Service) call(what string, f func(Manager) error) error {
	m, err := s.manager()
	if err == nil {
		err = f(m)
	}
	return errs.Wrap(err, what, s)
}

// Disarm calls Manager.Disarm for the service.
func (s Service) Disarm(ctx context.Context) error {
	return s.call("keep %s from being started again", func(m Manager) error { return m.Disarm(ctx, s.Name) })
}

// Rearm calls Manager.Rearm for the service.
func (s Service) Rearm(ctx context.Context) (State, error) {
	m, err := s.manager()
	if err != nil {
		return State{}, err
	}
	st, err := m.Rearm(ctx, s.Name)
	return st, errs.Wrap(err, "give %s back", s)
}

// Runs reports whether the manager has the service running.
func (s Service) Runs(ctx context.Context) (bool, error) {
	_, runs, err := s.main(ctx)
	return runs, err
}

// Owns reports whether the tree of that root is the service's own, which the manager has started.
func (s Service) Owns(ctx context.Context, root int) (bool, error) {
	main, runs, err := s.main(ctx)
	if err != nil || !runs || main != 0 {
		return runs && within(main, root), err
	}
	now, err := s.Now(ctx)
	return now.Up, err
}

func (s Service) main(ctx context.Context) (pid int, runs bool, err error) {
	m, err := s.manager()
	if err == nil {
		pid, runs, err = m.Runs(ctx, s.Name)
	}
	if err != nil {
		return 0, false, errs.New(errs.KindOf(err), "ask for %s: %w", s, err)
	}
	return pid, runs, nil
}

// Stop calls Manager.Stop for the service.
func (s Service) Stop(ctx context.Context) error {
	return s.call("stop %s", func(m Manager) error { return m.Stop(ctx, s.Name) })
}

// Offer calls Manager.Offer for the service. A host without that manager returns the zero Offer.
func (s Service) Offer(ctx context.Context) (Offer, error) {
	if s.Name == "" || s.Manager == systemdName && !Booted() {
		return Offer{}, nil
	}
	m, err := s.manager()
	if err != nil {
		return Offer{}, err
	}
	o, err := m.Offer(ctx, s.Name)
	return o, errs.Wrap(err, "ask for %s", s)
}

// TakeOver calls Manager.TakeOver for the service.
func (s Service) TakeOver(ctx context.Context, root int) error {
	return s.call("have %s take over process "+strconv.Itoa(root), func(m Manager) error { return m.TakeOver(ctx, s.Name, root) })
}

// Start calls Manager.Start for the service.
func (s Service) Start(ctx context.Context) error {
	return s.call("start %s", func(m Manager) error { return m.Start(ctx, s.Name) })
}
