package files

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"sync/atomic"

	"drover/internal/crypto/atrest"
	"drover/internal/errs"
	"drover/worker/files/mirror"
)

// Receiver writes a tree's files on this host. One goroutine at a time may do so.
type Receiver struct {
	Workload string
	List     List
	// Staging finds where the tree's tmpfs mounts are staged. It is nil if the tree has none of its own.
	Staging func(context.Context) (TmpfsPlace, error)

	// Local takes the directory of that number. It is nil unless the source has offered local files.
	Local LocalArrival

	inMemory atomic.Int64
}

// LocalArrival is local.Arrival.
type LocalArrival interface {
	Open(ctx context.Context, about string) (mirror.Volume, error)
	Install(ctx context.Context) error
}

// InMemory returns the size of the received tmpfs files, in bytes.
func (r *Receiver) InMemory() int64 { return r.inMemory.Load() }

func (r *Receiver) notCarried(number int) error {
	return errs.New(errs.Invalid, "service %s has no volume %d that is carried", r.Workload, number)
}

// Update applies one pass of a sender.
func (r *Receiver) Update(ctx context.Context, in io.Reader) error {
	var mounts []stagedTmpfs
	defer func() {
		for _, t := range mounts {
			t.dir.Close()
		}
	}()
	err := mirror.Apply(ctx, in, func(c mirror.Copy) (mirror.Volume, error) {
		if c.Number == Local && r.Local != nil {
			return r.Local.Open(ctx, c.About)
		}
		if d, listed := r.List.Find(c.Number); listed {
			if (d.About == mirror.Part) != (c.About == mirror.Part) {
				return mirror.Volume{}, errs.New(errs.Conflict, "%s was a file and is a directory now, or the reverse", d.Host).WithNext("restart the service")
			}
			return d.OpenCopy()
		}
		t, err := r.openTmpfs(ctx, c)
		if err != nil {
			return mirror.Volume{}, err
		}
		mounts = append(mounts, t)
		dir, err := Duplicate(t.dir)
		return mirror.Volume{Dir: dir, Skip: Nothing}, err
	})
	if err == nil {
		err = r.settle(mounts)
	}
	if err == nil && r.Local != nil {
		err = r.Local.Install(ctx)
	}
	if err != nil && !errors.Is(err, context.Canceled) {
		return errs.New(errs.KindOf(err), "update the files of service %s: %w", r.Workload, err)
	}
	return err
}

// stagedTmpfs is a tmpfs that is being received.
type stagedTmpfs struct {
	about
	place  TmpfsPlace
	number int
	dir    *os.File
}

// openTmpfs opens an incoming tmpfs, creating it on first use.
func (r *Receiver) openTmpfs(ctx context.Context, c mirror.Copy) (t stagedTmpfs, err error) {
	if c.Number > firstTmpfs || r.Staging == nil || json.Unmarshal([]byte(c.About), &t.about) != nil {
		return t, r.notCarried(c.Number)
	}
	if t.place, err = r.Staging(ctx); err != nil {
		return t, err
	}
	t.number = firstTmpfs - c.Number
	t.dir, err = t.place.Open(t.number, t.TmpfsKind, c.New)
	return t, err
}

// settle records the mounts' memory use, and applies the size limit to those that are complete.
func (r *Receiver) settle(all []stagedTmpfs) error {
	sum := int64(0)
	for _, t := range all {
		sum += UsedIn(t.dir)
		if t.Last {
			if err := t.place.Limit(t.number, t.TmpfsKind); err != nil {
				return err
			}
		}
	}
	r.inMemory.Store(sum)
	return nil
}

// FillTmpfs creates tmpfs mounts and fills them from their stored copies, which open returns by their numbers.
func (r *Receiver) FillTmpfs(ctx context.Context, list []Tmpfs, key *atrest.Key, open func(number int) (*os.File, error)) error {
	var all []mirror.Volume
	defer func() { CloseAll(all) }()
	for _, t := range list {
		dir, err := open(firstTmpfs - t.Number)
		if err != nil {
			return err
		}
		says, err := json.Marshal(about{t.TmpfsKind, true})
		all = append(all, mirror.Volume{Number: firstTmpfs - t.Number, Dir: dir, Skip: Nothing, About: string(says), Key: key})
		if err != nil {
			return err
		}
	}
	return CopyOnce(ctx, all, func(in io.Reader) error { return r.Update(ctx, in) })
}

// LeaveTmpfs unmounts the staged mounts, so that a tmpfs is freed when the tree unmounts it.
func (r *Receiver) LeaveTmpfs(ctx context.Context) error {
	if r.Staging == nil {
		return nil
	}
	place, err := r.Staging(ctx)
	if err != nil {
		return err
	}
	return place.Leave()
}
