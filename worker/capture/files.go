package capture

import (
	"context"
	"io"
	"time"

	"drover/engine"
	"drover/internal/errs"
	"drover/worker/files"
	"drover/worker/files/mirror"
)

// Ask asks the other end of conn for earlier versions of the files in dirs, so that the first pass sends only what differs.
// It returns the bytes that are there; after an error none of them is used. It may run beside the memory of the first round.
func (c *Capture) Ask(ctx context.Context, dirs files.List, conn io.ReadWriter) (bytes int64, err error) {
	return c.sender.Ask(ctx, dirs, c.Lend, conn)
}

// Mounts returns the tmpfs mounts whose files are copied.
func (c *Capture) Mounts() []files.Tmpfs { return c.sender.Tmpfs() }

// External returns the entries of engine.Options.External that keep those mounts out of the dump.
func (c *Capture) External() []string { return c.sender.External() }

// LastFiles copies what is left of the files of a tree that has not run since that time: after Dump, or after its program
// has ended. If Dump has copied them already, it only adds the links that CRIU has made to deleted open files.
func (c *Capture) LastFiles(ctx context.Context, since time.Time) error {
	when := mirror.Still
	if c.copying != nil {
		when = mirror.Again
	}
	_, err := c.copyFiles(ctx, mirror.PassOptions{When: when, Last: true, Since: since})
	return err
}

// meetMounts refreshes the list of the tree's tmpfs mounts, and reports whether it has changed.
func (c *Capture) meetMounts() (changed bool, err error) {
	if c.Tmpfs == nil {
		return false, nil
	}
	mounted, err := c.Tmpfs()
	if err != nil {
		return false, err
	}
	return c.sender.Meet(mounted), nil
}

// checkMounts fails a dump whose options name other tmpfs mounts than the frozen tree has.
func (c *Capture) checkMounts() error {
	changed, err := c.meetMounts()
	if err == nil && changed {
		return errs.New(errs.Failed, "the service has mounted or unmounted a tmpfs just now: %w", engine.ErrMoment).WithNext("try again")
	}
	return err
}

// copyFiles makes one pass over the tree's files. After an error the state of the copy is undefined.
func (c *Capture) copyFiles(ctx context.Context, pass mirror.PassOptions) (found mirror.Found, err error) {
	begun := time.Now()
	dirs, err := c.Files(ctx, pass.When)
	if err == nil {
		pass.Lend = c.Lend
		err = c.sink.Files(ctx, dirs, func(out io.Writer) (err error) {
			found, err = c.sender.Pass(ctx, dirs, c.Writers, pass, out)
			return err
		})
	}
	if found.NoEvents != nil {
		c.Log.Info("large files are read whole when they change", "why", found.NoEvents)
	}
	if found.Scanned != nil {
		c.Log.Info("every pass looks at all files of a volume", "why", found.Scanned)
	}
	if pass.When != mirror.Running {
		c.spent("the file "+found.Longest.Path, found.Longest.Took)
		c.Log.Log(ctx, c.Level, "files of the frozen tree sent",
			"looked", found.Looked, "sent", found.Sent, "took", time.Since(begun), "longest", found.Longest.Path)
	}
	return found, err
}
