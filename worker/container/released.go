package container

import (
	"context"
	"io"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/container"
	"drover/worker/internal/container/criushim"
	"drover/worker/internal/container/docker"
	"drover/worker/internal/container/kube"
	"drover/worker/internal/container/managers"
	"drover/worker/internal/container/startguard"
)

// Manager runs containers on this host. Every method except Import is idempotent, also across a crash.
type Manager interface {
	// Inspect finds a container by its name or id; errs.NotFound if there is none. It waits for a restore to end.
	Inspect(ctx context.Context, name string) (Container, error)
	// Examine returns what a running container needs from a target, and what prevents any move.
	Examine(ctx context.Context, id string, spec workload.Spec) (Report, error)
	// Judge returns what prevents an incoming container from running here. It changes nothing.
	Judge(ctx context.Context, inv workerapi.Inventory) ([]Remark, error)
	// Plan returns the record for an incoming container, without creating anything. It refuses one that is already
	// here.
	Plan(ctx context.Context, inv workerapi.Inventory) (Container, error)

	// Disarm stops the container from being restarted after an exit or a boot.
	Disarm(ctx context.Context, id string) error
	// Bar also prevents manual starts. Import bars the container that it creates.
	Bar(c Container) error
	// Rearm undoes Disarm and Bar, including a Disarm on the container's previous host. It returns the restart policy:
	// "always", "on-failure" or "no". A missing container is not an error.
	Rearm(ctx context.Context, id string) (restart string, err error)
	// Start starts a container that has ended.
	Start(ctx context.Context, id string) error

	// HasImage reports whether the image of that id is here. SaveImage writes it for another host's LoadImage.
	HasImage(ctx context.Context, id string) (bool, error)
	SaveImage(ctx context.Context, id string, to io.Writer) error
	LoadImage(ctx context.Context, id string, from io.Reader) error

	// Export returns the records of a disarmed container. It does not touch the tree.
	Export(ctx context.Context, c Container, dir criushim.Dir) (Records, error)
	// Import creates a disarmed container from records, and returns once its runtime waits for the tree. Remove undoes
	// it, even after an error.
	Import(ctx context.Context, c Container, r Records, dir criushim.Dir) (*Arrival, error)
	// Remove removes a container whose tree is dead, and the named volumes that were made for it.
	Remove(ctx context.Context, c Container, dir criushim.Dir) error
}

// For returns the manager named by a valid workload.Spec.
var For = func(name string) Manager { return adapter{managers.For(name)} }

// adapter implements the released Manager by the parts of a live one.
type adapter struct{ live container.Manager }

func (a adapter) Inspect(ctx context.Context, name string) (Container, error) {
	result, err := a.live.Runner.Inspect(ctx, name)
	return Container(result), err
}

func (a adapter) Examine(ctx context.Context, id string, spec workload.Spec) (Report, error) {
	return a.live.Mover.Examine(ctx, id, spec)
}

func (a adapter) Judge(ctx context.Context, inv workerapi.Inventory) ([]Remark, error) {
	return a.live.Mover.CheckTarget(ctx, inv)
}

func (a adapter) Plan(ctx context.Context, inv workerapi.Inventory) (Container, error) {
	result, err := a.live.Mover.Plan(ctx, inv)
	return Container(result), err
}

func (a adapter) Disarm(ctx context.Context, id string) error {
	return a.live.Runner.Disarm(ctx, id)
}

func (a adapter) Bar(c Container) error {
	return a.live.Runner.BlockStarts(container.Container(c))
}

func (a adapter) Rearm(ctx context.Context, id string) (restart string, err error) {
	return a.live.Runner.Rearm(ctx, id)
}

func (a adapter) Start(ctx context.Context, id string) error {
	return a.live.Runner.Start(ctx, id)
}

func (a adapter) HasImage(ctx context.Context, id string) (bool, error) {
	return a.live.Images.HasImage(ctx, id)
}

func (a adapter) SaveImage(ctx context.Context, id string, to io.Writer) error {
	return a.live.Images.SaveImage(ctx, id, to)
}

func (a adapter) LoadImage(ctx context.Context, id string, from io.Reader) error {
	return a.live.Images.LoadImage(ctx, id, from)
}

func (a adapter) Export(ctx context.Context, c Container, dir criushim.Dir) (Records, error) {
	result, err := a.live.Mover.Export(ctx, container.Container(c), dir)
	return Records(result), err
}

func (a adapter) Import(ctx context.Context, c Container, r Records, dir criushim.Dir) (*Arrival, error) {
	result, err := a.live.Mover.Import(ctx, container.Container(c), container.Records(r), dir)
	return (*Arrival)(result), err
}

func (a adapter) Remove(ctx context.Context, c Container, dir criushim.Dir) error {
	return a.live.Mover.Remove(ctx, container.Container(c), dir)
}

// Container says where a container has its parts on this host.
type Container container.Container

// Staged calls the method of the live type.
func (c Container) Staged(part string) string { return container.Container(c).Staged(part) }

// MakeStaging calls the method of the live type.
func (c Container) MakeStaging() error { return container.Container(c).MakeStaging() }

// RemoveStaging calls the method of the live type.
func (c Container) RemoveStaging() error { return container.Container(c).RemoveStaging() }

// ShareShm calls the method of the live type.
func (c Container) ShareShm() error { return container.Container(c).ShareShm() }

// Binds calls the method of the live type.
func (c Container) Binds(writable bool) (map[string]string, error) {
	return container.Container(c).Binds(writable)
}

// Environment calls the method of the live type.
func (c Container) Environment() ([]string, error) { return container.Container(c).Environment() }

// External calls the method of the live type.
func (c Container) External() (all []string, err error) { return container.Container(c).External() }

// NetNS calls the method of the live type.
func (c Container) NetNS() string { return container.Container(c).NetNS() }

// IsPlanned calls the method of the live type.
func (c Container) IsPlanned() bool { return container.Container(c).IsPlanned() }

// Keep calls the method of the live type.
func (c *Container) Keep(was Container) { (*container.Container)(c).Keep(container.Container(was)) }

// Depart retires the compose files of a container that has moved away.
func (c Container) Depart(ctx context.Context) error {
	return docker.New().Mover.Depart(ctx, container.Container(c))
}

// AwaitLog waits until what a frozen container has written is in its log.
func (c Container) AwaitLog(ctx context.Context) {
	m := managers.For(c.Manager)
	if c.Pod != nil {
		m = kube.New()
	}
	m.Mover.AwaitLog(ctx, container.Container(c))
}

// RetireDefinitions calls startguard.RetireDefinitions.
func (c Container) RetireDefinitions() (err error) {
	return startguard.RetireDefinitions(container.Container(c))
}

// LacksBar calls startguard.LacksBlock.
func (c Container) LacksBar() bool { return startguard.LacksBlock(container.Container(c)) }

// LacksPin calls startguard.LacksPin.
func (c Container) LacksPin() bool { return startguard.LacksPin(container.Container(c)) }

// AwayNotes calls the method of the live type.
func (c *Container) AwayNotes() (all []string) { return (*container.Container)(c).AwayNotes() }

// PodMates calls kube.PodContainers.
func (c Container) PodMates() (all []Container) {
	for _, each := range kube.PodContainers(container.Container(c)) {
		all = append(all, Container(each))
	}
	return all
}

// BarNote calls kube.BlockNote.
func (c Container) BarNote() string { return kube.BlockNote(container.Container(c)) }

// LastLog calls kube.LastLog.
func (c Container) LastLog() (lines []byte, err error) { return kube.LastLog(container.Container(c)) }

// AppendLog calls kube.AppendLog.
func (c Container) AppendLog(lines []byte) error {
	return kube.AppendLog(container.Container(c), lines)
}

// SavedMounts calls the method of the live type.
func (c Container) SavedMounts(r Records) (all []container.SavedMount, err error) {
	return container.Container(c).SavedMounts(container.Records(r))
}

// Records are the data from which a target's manager creates the container.
type Records container.Records

// Check calls the method of the live type.
func (r Records) Check(c Container) error { return container.Records(r).Check(container.Container(c)) }

// Arrival is a container whose runtime waits for its tree.
type Arrival container.Arrival

// Container calls the method of the live type.
func (a *Arrival) Container() Container { return Container((*container.Arrival)(a).Container()) }

// Close calls the method of the live type.
func (a *Arrival) Close() { (*container.Arrival)(a).Close() }

// External calls the method of the live type.
func (a *Arrival) External(cgroup string) (all []string) {
	return (*container.Arrival)(a).External(cgroup)
}

// Place calls the method of the live type.
func (a *Arrival) Place() error { return (*container.Arrival)(a).Place() }

// Placed calls the method of the live type.
func (a *Arrival) Placed() error { return (*container.Arrival)(a).Placed() }
