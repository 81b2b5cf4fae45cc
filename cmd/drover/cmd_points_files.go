package main

import (
	"cmp"
	"context"
	"errors"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/filecopy"
	"drover/internal/model/workload"
)

var (
	pagePointsLs = page{
		use:   "ls SERVICE[:PATH]",
		short: "list the files in a restore point",
		long: `Lists a file, or a directory and what is in it, as the service saw it at the instant of a restore point. A point has the service's volumes, its output and a root of its own. A container's has its volumes and its writable layer; a path that the container did not have is taken as one of its host. No symbolic link is followed. It takes the role operator.

Without --point it reads the newest point. An off-site point is used if no host has one that fits as well.`,
		example: `drover points ls web
drover points ls web:/srv/www --point 2h --recursive`,
		exits: pointFileExits,
	}
	pagePointsCp = page{
		use:   "cp SERVICE:PATH DESTINATION",
		short: "copy files out of a restore point",
		long: `Copies a file or a directory out of a restore point to this machine, as drover cp does out of a running service. Only the blocks of these files are read. It takes the role operator, and the activity records the path.

If DESTINATION is a directory, PATH is copied into it. Otherwise the copy gets that name. DIR/. means the contents of DIR, and - writes a tar stream to the standard output. A file is replaced whole or not at all. A DESTINATION that is a symbolic link is followed only if it ends with a slash.

Without --point it reads the newest point. An off-site point is used if no host has one that fits as well. With --from and --recovery-key, the cluster need not know the service.`,
		example: `drover points cp web:/srv/www/index.html . --point 2h
drover points cp web:/srv/www - --offsite | gzip > www.tar.gz`,
		exits: pointFileExits,
	}
	pointFileExits = exits{
		errs.NotFound: "there is no such service, point or file",
		errs.Refused:  "the point's key or the credentials of its bucket are missing",
	}
)

// pointFiles is one run of drover points ls or cp.
type pointFiles struct {
	*app
	workload string
	req      api.FilesRequest
	point    string
	from     fromFlags
	owners   bool
}

func (f *pointFiles) command(p page, run func(context.Context, *cluster, []string) error) *cobra.Command {
	cmd := f.app.command(p, f.ask(run))
	cmd.PreRunE = f.parse
	cmd.Flags().StringVar(&f.point, "point", "", "read the newest point at or before this time: 14:00, 10m (ago) or 2026-01-02 15:04:05")
	cmd.Flags().BoolVar(&f.req.Offsite, "offsite", false, "read an off-site point of the service's protection")
	f.from.add(cmd, "read a point at this off-site target")
	return cmd
}

func (a *app) cmdPointsLs() *cobra.Command {
	f := &pointFiles{app: a}
	cmd := f.command(pagePointsLs, func(ctx context.Context, c *cluster, _ []string) error {
		return f.read(ctx, c, func(piece api.FilesPiece) (err error) {
			for i := 0; i < len(piece.Files) && err == nil; i++ {
				err = a.Show(render.PointFile(piece.Files[i]))
			}
			return err
		})
	})
	cmd.Flags().BoolVarP(&f.req.Recursive, "recursive", "R", false, "list all that is below a directory")
	return cmd
}

func (a *app) cmdPointsCp() *cobra.Command {
	f := &pointFiles{app: a}
	f.req.Copy = true
	cmd := f.command(pagePointsCp, f.copy)
	cmd.Flags().BoolVarP(&f.owners, "archive", "a", false, "keep owners, and set-user-ID and set-group-ID bits; needs root")
	return cmd
}

func (f *pointFiles) parse(cmd *cobra.Command, args []string) (err error) {
	name, path, _ := strings.Cut(args[0], ":")
	if f.req.Copy {
		_, _, remote := inWorkload(args[1])
		switch {
		case path == "" || args[1] == "":
			return badUse(cmd, "a path is empty: write SERVICE:PATH DESTINATION")
		case remote:
			return badUse(cmd, "DESTINATION is on this machine; write a name with a colon as ./NAME")
		case args[1] == "-" && f.terminal:
			return badUse(cmd, "- is a tar stream, which a terminal cannot carry: use a pipe or a redirection")
		}
	}
	if f.req.Point, err = pointTime(f.point, time.Now()); err != nil {
		return badUse(cmd, "--point: %s", err)
	}
	f.workload, f.req.Path, f.req.From = name, "/"+strings.TrimPrefix(path, "/"), f.from.target
	if err := cmp.Or(workload.ValidName("service", name), f.req.FilesQuery.Check()); err != nil {
		return err
	}
	return f.from.parse(f.app, cmd)
}

// read says which point is read, and passes the pieces of the answer to take.
func (f *pointFiles) read(ctx context.Context, c *cluster, take func(api.FilesPiece) error) error {
	opened, err := f.from.unwrap(ctx, c, f.workload, f.req.Point)
	if err != nil {
		return err
	}
	f.req.Keys = opened.Keys
	return c.PointFiles(ctx, f.workload, f.req, func(piece api.FilesPiece) error {
		if piece.Point != nil {
			f.Say("%s", render.PointText(*piece.Point))
		}
		if piece.Skipped != "" {
			f.Say("note: %q is left out: it is no file, directory or link", piece.Skipped)
		}
		return take(piece)
	})
}

func (f *pointFiles) copy(ctx context.Context, c *cluster, args []string) error {
	tarTo := func(w io.Writer) error {
		done, said := 0, time.Now()
		return f.read(ctx, c, func(piece api.FilesPiece) error {
			if done += len(piece.Tar); time.Since(said) > sayEvery {
				f.Say("%s so far", render.BytesOf(int64(done)))
				said = time.Now()
			}
			_, err := w.Write(piece.Tar)
			return err
		})
	}
	if args[1] == "-" {
		return tarTo(f.out)
	}
	r, w := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		defer w.Close()
		ended <- tarTo(w)
	}()
	count, err := filecopy.Unpack(r, args[1], filecopy.Unpacking{Top: filecopy.Top(f.req.Path), Owners: f.owners, Skipped: func(string) {}})
	r.CloseWithError(err)
	if sent := <-ended; sent != nil && errors.Is(err, filecopy.ErrCut) {
		return sent
	}
	if err != nil {
		return err
	}
	return f.Show(copied{count, args[0], args[1]})
}
