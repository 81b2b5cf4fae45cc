package snapshot

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/crypto/atrest"
	"drover/worker/files"
	"drover/worker/files/programs"
	"drover/worker/points"
	"drover/worker/records"
	"drover/worker/resources"
)

// usePrograms makes a restore use the copies of those programs that this host does not have as they were. The caller
// calls done when the tree has been rebuilt, or could not be.
func (x Restoration) usePrograms(ctx context.Context, r *records.Record, req *engine.RestoreRequest) (done func(), err error) {
	h := x.Host
	name := r.Spec.Name
	done = func() {}
	lacking, err := programs.Lacking(ctx, cmp.Or(resources.Rootfs(r.Place.Rooted(r.Spec)), "/"), x.Manifest.Programs)
	if err != nil {
		return done, err
	}
	var plan *programs.Plan
	own := r.Spec.Traits().OwnOutput && len(x.Manifest.Copies) > 0 // else the output is not the checkpoint's
	if own {
		if err := programs.Bring(ctx, h.Store.Output(name), lacking, x.From.openProgram); err != nil {
			return done, err
		}
		if plan, err = programs.ReadPlan(h.Store.Output(name)); err != nil {
			return done, err
		}
	}
	if plan == nil && len(lacking) == 0 {
		return x.keepImages(req)
	}
	r.Notes = append(r.Notes, programNotes(name, lacking)...)
	if !x.Manifest.Point { // a point's images are assembled
		if req.Images, done, err = x.From.linkImages(); err != nil {
			return func() {}, err
		}
	}
	if own {
		if err := h.MakeStubs(r, plan.Paths()); err != nil {
			return done, err
		}
		return done, plan.Rebind(files.Through(req.Images), h.Store.Output(name), r.Place.Covered)
	}
	closeImages := done
	done = func() {
		closeImages()
		if programs.Unlink(h.Store.Home(name)) != nil {
			h.Log.Warn("copies of programs stay until the workload is restored again", "workload", name)
		}
	}
	if err := programs.Unlink(h.Store.Home(name)); err != nil { // of a worker that died
		return done, err
	}
	return done, programs.Provide(ctx, h.ForRestore(*r, h.Store.Home(name)), files.Through(req.Images), lacking, x.From.openProgram)
}

// programNotes tells the user that the tree runs with other programs than this host's.
func programNotes(name string, lacking []programs.Kept) []string {
	const most = 3
	if len(lacking) == 0 {
		return nil
	}
	var some []string
	for _, k := range lacking[:min(len(lacking), most)] {
		some = append(some, filepath.Base(k.Path))
	}
	if len(lacking) > most {
		some = append(some, "others")
	}
	return []string{"it runs with its own copies of " + strings.Join(some, ", ") + "; drover restart " + name + " starts it with this host's programs"}
}

// openProgram implements programs.Opener.
func (d *Dir) openProgram(name string) (io.ReadCloser, error) {
	return d.openPart(files.Programs, name)
}

// openPart opens the content of a file in the copy with that number.
func (d *Dir) openPart(volume int, name string) (io.ReadCloser, error) {
	f, err := d.root.OpenFile(filepath.Join(points.CopyPath(volume), name), os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	content := atrest.Open(f, d.key)
	size, err := content.Size()
	if err != nil {
		f.Close()
		return nil, err
	}
	return struct {
		io.Reader
		io.Closer
	}{io.NewSectionReader(content, 0, size), f}, nil
}

// keepImages has the restore work on links if the engine will correct an image, so that the checkpoint keeps its digests.
func (x Restoration) keepImages(req *engine.RestoreRequest) (done func(), err error) {
	if x.Manifest.Point {
		return func() {}, nil
	}
	if all, _ := image.ReadRepairs(files.Through(req.Images)); !all.HasUnlinked() { // the engine reports an error
		return func() {}, nil
	}
	if req.Images, done, err = x.From.linkImages(); err != nil {
		return func() {}, err
	}
	return done, nil
}

// workPrefix begins the name of a directory in a checkpoint that a restore works in.
const workPrefix = "restoring-"

// linkImages returns a directory with a checkpoint's images in which they may be replaced. done removes it, and leaves
// CRIU's log in the checkpoint.
func (d *Dir) linkImages() (images *os.File, done func(), err error) {
	work := workPrefix + rand.Text()
	entries, err := d.entries()
	if err == nil {
		err = d.root.Mkdir(work, 0o700)
	}
	if err != nil {
		return nil, nil, err
	}
	for _, e := range entries {
		if to := filepath.Join(work, e.Name()); isImage(e.Name()) && d.root.Link(e.Name(), to) != nil { // not every file system has links
			err = errors.Join(err, d.copyImage(e.Name(), to))
		}
	}
	if err == nil {
		images, err = d.root.Open(work)
	}
	done = func() {
		images.Close()
		_ = d.root.Rename(filepath.Join(work, "restore.log"), "restore.log") // CRIU may not have begun
		_ = d.root.RemoveAll(work)                                           // what stays does no harm
	}
	if err != nil {
		done()
		return nil, nil, err
	}
	return images, done, nil
}

func (d *Dir) copyImage(name, to string) error {
	from, err := d.root.Open(name)
	if err != nil {
		return err
	}
	defer from.Close()
	out, err := d.root.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err == nil {
		_, err = io.Copy(out, from)
		err = errors.Join(err, out.Close())
	}
	return err
}
