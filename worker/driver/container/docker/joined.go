package docker

import (
	"context"
	"errors"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/wait"
	"drover/worker/driver/container/dockerapi"
	"drover/worker/driver/container/manager"
	"drover/worker/driver/container/placeholder"
)

// A container can join the network namespace of another, its owner: --network container:NAME, or compose's network_mode.
// It names the owner by id, mounts the owner's /etc/hostname, and can start only while the owner runs. So it is created
// after the owner, and whatever blocks the owner's starts blocks its own.

const joinPrefix = "container:"

// networkOwner returns the id of the container whose network this one joins, or "".
func (i dockerContainer) networkOwner() string {
	if id, joins := strings.CutPrefix(i.HostConfig.NetworkMode, joinPrefix); joins {
		return id
	}
	return ""
}

// runsIn reports whether a container runs in the network namespace of owner.
func (l dockerListed) runsIn(owner dockerContainer) bool {
	with, joins := strings.CutPrefix(l.HostConfig.NetworkMode, joinPrefix)
	return joins && l.runs() && (with == owner.name() || strings.HasPrefix(owner.ID, with))
}

// sharedNetwork ties the container to its network's owner, and to the containers that join its own.
func (e *examination) sharedNetwork(ctx context.Context) error {
	name := e.Container.Name
	tie := func(id, other string) {
		e.Report.Mates = append(e.Report.Mates, manager.Peer{ID: id, Name: other, Why: "have one network namespace", Needed: true, SharesNetwork: true})
	}
	for _, other := range e.others {
		if other.runsIn(e.is) {
			tie(other.ID, other.name())
		}
	}
	if e.is.networkOwner() == "" {
		return nil
	}
	owner, err := e.inspect(ctx, e.is.networkOwner())
	switch {
	case manager.IsMissing(err):
		e.Refuse("create it anew, in a project with `docker compose up -d`", "container %s is in the network of one that was removed", name)
	case err != nil:
		return err
	case !owner.lives():
		e.Refuse("docker start "+owner.name()+" && docker restart "+name, "container %s is in the network of %s, which does not run", name, owner.name())
	case owner.networkOwner() != "":
		e.Refuse("let both join the same container", "container %s is in the network of %s, which is in that of a third", name, owner.name())
	default:
		tie(owner.ID, owner.name())
		return e.checkOwner(ctx, owner)
	}
	return nil
}

// checkOwner refuses a dump unless the network's owner can be restored too, with its addresses.
func (e *examination) checkOwner(ctx context.Context, owner dockerContainer) error {
	report, err := e.Examine(ctx, owner.ID, e.Spec)
	if err != nil {
		return err
	}
	e.Report.Needs.NetworkOf, e.Report.Needs.JoinedAddress = owner.name(), manager.Saved{Needs: report.Needs}.Address()
	var found manager.Findings
	switch name := e.Container.Name; {
	case proc.Namespace(owner.State.Pid, "net") != proc.Namespace(e.Container.Pid, "net"):
		found.Refuse("docker restart "+name+", or move it with --mode cold", "container %s has lost its network in a restart of %s", name, owner.name())
	case report.Renumbered || owner.HostConfig.NetworkMode == "host":
		found.Refuse("put "+owner.name()+" into a network of its own, or move both with --mode cold",
			"container %s is in the network of %s, whose address stays here", name, owner.name())
	case slices.ContainsFunc(report.Remarks, func(f manager.Finding) bool { return f.Refuses && f.Live }):
		found.Refuse("move both with --mode cold", "container %s is in the network of %s, which cannot be dumped", name, owner.name())
	}
	e.Findings = append(e.Findings, found.OnlyLive()...)
	return nil
}

// ownerWithin bounds the wait for the owner's container. In a cold move that comes after the owner's stop and last files.
const ownerWithin = 30 * time.Minute

// awaitOwner waits until a container can join the network of its owner on this host, and notes that one's id in r. The
// caller runs done, which is idempotent, once its placeholder has started.
func (d dockerManager) awaitOwner(ctx context.Context, r *dockerRecords, afresh bool) (done func() error, err error) {
	done = func() error { return nil }
	if r.NetworkOf == "" {
		return done, nil
	}
	ctx, cancel := context.WithTimeout(ctx, ownerWithin)
	defer cancel()
	for {
		i, owner, err := d.find(ctx, r.NetworkOf)
		dir := i.HostConfig.Annotations[placeholder.Annotation]
		r.ownerID = owner.ID
		switch arrives := manager.IsDir(dir); {
		case manager.IsMissing(err) || err == nil && owner.Name != r.NetworkOf:
		case err != nil:
			return nil, err
		case arrives && (!owner.IsBlocked() || owner.Pid == 0 || isBrief(dir)):
		case owner.Pid != 0 && i.lives():
			return done, nil
		case !afresh || dir == "" || !owner.IsBlocked():
			return nil, errs.New(errs.Refused, "it is in the network of container %s, which does not run here", owner.Name).WithNext("start that one first")
		default:
			if _, busy := briefPlaceholders.LoadOrStore(dir, true); !busy {
				return d.provideNetwork(ctx, owner, dir)
			}
		}
		if !wait.Sleep(ctx, othersPoll) {
			return nil, errs.New(errs.Timeout, "container %s, whose network it joins, has not come: %w", r.NetworkOf, ctx.Err()).WithNext("move both together")
		}
	}
}

// briefPlaceholders has the directories of the placeholders that get no tree. They may end at any moment.
var briefPlaceholders sync.Map

func isBrief(dir string) bool {
	_, is := briefPlaceholders.Load(dir)
	return is
}

// provideNetwork starts a placeholder in an owner that waits for its first start, until done is called. dir is the owner's
// placeholder.Dir, which the caller has put into briefPlaceholders.
func (d dockerManager) provideNetwork(ctx context.Context, owner manager.Container, dir string) (done func() error, err error) {
	end := func() error {
		defer briefPlaceholders.Delete(dir)
		var exit struct{}
		return errors.Join(d.BlockStarts(owner), dockerapi.Change(ctx, http.MethodPost, containerAt(owner.ID, "/wait"), nil, &exit), os.RemoveAll(dir))
	}
	if err = errors.Join(os.Mkdir(dir, 0o700), placeholder.Dir(dir).Prepare()); err == nil {
		err = d.unblock(owner)
	}
	if err != nil {
		return nil, errors.Join(err, end())
	}
	conn, _, err := manager.ShimDir(dir).Await(ctx, func() error { return d.startNow(ctx, owner.ID) })
	if err != nil {
		return nil, errors.Join(errs.Wrap(err, "set up the network of container %s", owner.Name), end())
	}
	return sync.OnceValue(func() error {
		conn.Close()
		return end()
	}), nil
}

// joinOwner changes the two parts of an order for a container that joins another's network.
func (r dockerRecords) joinOwner(config, host object) {
	if r.ownerID == "" {
		return
	}
	host.set("NetworkMode", joinPrefix+r.ownerID)
	for _, key := range []string{"Hostname", "Domainname", "ExposedPorts"} { // docker has filled these in, but refuses them
		delete(config, key)
	}
	if r.Hashed != "" {
		config.set("Labels", r.rehashed())
	}
}
