package pod

import (
	"context"
	"io"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/wait"
	"drover/worker/driver"
	"drover/worker/driver/container/manager"
	"drover/worker/driver/pod/kube"
	"drover/worker/files"
	"drover/worker/hooks"
	"drover/worker/keeper"
	"drover/worker/records"
	"drover/worker/resources"
)

// The first container copies the volumes of workload.Pod.Copies straight into those of the replacement pod. They are no
// volumes of the workload, so no rollback, release or clean-up touches either side: Kubernetes owns both.

// copies returns the volumes that r's container sends or receives.
func copies(r records.Record) []manager.PodVolume {
	return kube.Carried(r.Spec.Pod, r.Place.Container.Pod.Volumes)
}

// Refresh implements driver.Source. It also finds the volumes to copy.
func (d source) Refresh(ctx context.Context, r *records.Record) error {
	err := d.Source.Refresh(ctx, r)
	if c := r.Place.Container; err == nil && c != nil {
		c.Pod.Volumes, err = kube.SourceVolumes(*c, r.Spec.Pod)
	}
	return err
}

// Prepare implements driver.Target. It removes a new volume's empty lost+found, which comes back if the source has one.
// Some programs do not start beside it, and the init container that has removed it does not run again.
func (d target) Prepare(ctx context.Context, h *resources.Host, r *records.Record) (keeper.Keeper, error) {
	for _, v := range copies(*r) {
		dir, err := v.Open()
		if err != nil {
			return nil, err
		}
		_ = unix.Unlinkat(int(dir.Fd()), "lost+found", unix.AT_REMOVEDIR) // most have none
		dir.Close()
	}
	return d.Target.Prepare(ctx, h, r)
}

// Receive implements driver.Arrival. The source does not freeze before its records are answered, so this is where a slow
// disk catches up. The container's Home is flushed too: after a reboot the pod could not be admitted without it.
func (a arrival) Receive(ctx context.Context, stage driver.Stage, conn io.ReadWriter, making sync.Locker) error {
	if stage == driver.Records && len(a.r.Spec.Pod.Copies) > 0 {
		for _, v := range copies(a.r) {
			_ = flush(v.Dir) // syncCopies gets the same error, and reports it
		}
		if err := flush(a.r.Place.Container.Home); err != nil {
			return err
		}
	}
	return a.Arrival.Receive(ctx, stage, conn, making)
}

// syncEvery is how often the copies are flushed during the rounds, which leaves little for the pause.
const syncEvery = 500 * time.Millisecond

// syncCopies returns the hook that has the copied volumes on their disks before the tree counts as held. The last flush
// runs beside CRIU's restore.
func syncCopies(r records.Record) hooks.Restore {
	var flushing errgroup.Group
	var stop context.CancelFunc
	complete := make(chan struct{})
	return hooks.Restore{
		Name: hooks.PodVolumes,
		Before: func(ctx context.Context, _ *engine.RestoreRequest) error {
			ctx, stop = context.WithCancel(ctx)
			for _, v := range copies(r) {
				flushing.Go(func() error { return keepFlushed(ctx, v, complete) })
			}
			return nil
		},
		ImagesReady: func(engine.RestoreRequest) error {
			close(complete)
			return checkMounted(*r.Place.Container)
		},
		After:   func(engine.RestoreRequest, engine.Hold) error { return flushing.Wait() },
		Cleanup: func(error) { stop() },
	}
}

// keepFlushed flushes a volume again and again, and a last time once complete is closed. It keeps one descriptor, because
// syncfs(2) reports the write errors that have occurred since that was opened.
func keepFlushed(ctx context.Context, v manager.PodVolume, complete <-chan struct{}) error {
	dir, err := v.Open()
	if err != nil {
		return err
	}
	defer dir.Close()
	for last := false; !last && err == nil; {
		round, cancel := context.WithTimeout(ctx, syncEvery)
		last = wait.On(round, complete) == nil
		if cancel(); ctx.Err() != nil {
			return ctx.Err()
		}
		err = unix.Syncfs(int(dir.Fd()))
	}
	return errs.WrapAs(errs.Failed, err, "write volume %s to its disk", v.Name)
}

// checkMounted fails if a copied volume was unmounted, or the copy has replaced a directory that the kubelet has bound as
// a subPath. The tree would not find its files.
func checkMounted(c manager.Container) error {
	binds, err := c.Binds(false)
	if err != nil {
		return err
	}
	for _, v := range c.Pod.Volumes {
		dir, err := v.Open()
		if err != nil {
			return err
		}
		dir.Close()
		for inside, source := range binds {
			var st unix.Stat_t
			if unix.Stat(source, &st) == nil && st.Dev == v.Device && st.Mode&unix.S_IFMT == unix.S_IFDIR && st.Nlink == 0 {
				return errs.New(errs.Conflict, "the directory for %s was replaced during the move", inside).WithNext("try again")
			}
		}
	}
	return nil
}

// copiedDirs lists the copied volumes for a files.Sender or files.Receiver.
func copiedDirs(r records.Record) (list files.List) {
	for i, v := range copies(r) {
		list = append(list, files.Dir{Number: files.FirstCopyOfPod + i, Inside: v.Name, Host: v.Dir, Opener: v.Open})
	}
	return list
}
