package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"drover/client"
	"drover/cmd/drover/internal/render"
	"drover/internal/errs"
	"drover/internal/filecopy"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

var pageCp = page{
	use:   "cp SOURCE DESTINATION",
	short: "copy files to or from a running service",
	long: `Copies a file or a directory, with modes, times and symbolic links. One side is SERVICE:PATH, in the service's root directory. The other is a local path, or - for a tar stream on the standard input or output. It takes the role operator, and the activity records the service's path.

If DESTINATION is a directory, SOURCE is copied into it. Otherwise the copy gets that name. DIR/. means the contents of DIR. A file is replaced whole or not at all. A local DESTINATION that is a symbolic link is followed only if it ends with a slash.

In the service, files are read and written as the service's user, or as --user. A service that is moving is refused. See docs/services.md.`,
	example: `drover cp nginx.conf web:/etc/nginx/
drover cp db:/var/log/postgresql ./logs
drover cp --user root site/. web:/srv/www
drover cp web:/srv/www - | gzip > www.tar.gz`,
	exits: exits{
		errs.NotFound: "there is no such service, user or file",
		errs.Conflict: "the service is not running, or is moving",
		errs.Refused:  "a file may not be read or written",
	},
}

// copying is one run of drover cp.
type copying struct {
	*app
	workload, local string
	req             workerapi.ExecRequest
	follow, owners  bool
}

func (a *app) cmdCp() *cobra.Command {
	c := &copying{app: a}
	cmd := a.command(pageCp, a.ask(c.run))
	cmd.PreRunE = c.parse
	flags := cmd.Flags()
	flags.StringVarP(&c.req.User, "user", "u", "", "USER[:GROUP] who reads or writes in the service (default: that of the service's first process)")
	flags.BoolVarP(&c.owners, "archive", "a", false, "keep owners, and set-user-ID and set-group-ID bits; needs root at DESTINATION")
	flags.BoolVarP(&c.follow, "follow-link", "L", false, "copy what SOURCE points to, if it is a symbolic link")
	return cmd
}

// inWorkload splits WORKLOAD:PATH. An argument with a slash before its first colon is a local path.
func inWorkload(arg string) (name, path string, is bool) {
	name, path, is = strings.Cut(arg, ":")
	return name, path, is && !strings.Contains(name, "/")
}

func (c *copying) parse(cmd *cobra.Command, args []string) error {
	_, _, out := inWorkload(args[0])
	_, _, in := inWorkload(args[1])
	remote, local := args[0], args[1]
	if in {
		remote, local = local, remote
	}
	name, path, _ := inWorkload(remote)
	switch {
	case in == out:
		return badUse(cmd, "exactly one of SOURCE and DESTINATION must be SERVICE:PATH; write a local name with a colon as ./NAME")
	case path == "" || local == "":
		return badUse(cmd, "a path is empty")
	case local == "-" && (in && terminalOf(c.in) >= 0 || out && c.terminal):
		return badUse(cmd, "- is a tar stream, which a terminal cannot carry: use a pipe or a redirection")
	}
	if err := workload.ValidName("service", name); err != nil {
		return err
	}
	c.workload, c.local = name, local
	c.req.Copy = &workerapi.Copy{Path: "/" + strings.TrimPrefix(path, "/"), In: in, Owners: c.owners, Follow: c.follow}
	if in && local != "-" {
		if _, err := os.Lstat(local); errors.Is(err, os.ErrNotExist) {
			return errs.New(errs.NotFound, "there is no file %s on this machine", local)
		}
		c.req.Copy.Top = filecopy.Top(local)
	}
	return c.req.Validate()
}

// copied is the result of drover cp.
type copied struct {
	filecopy.Count
	From string `json:"from"`
	To   string `json:"to"`
}

func (c copied) WriteText(w io.Writer) {
	fmt.Fprintf(w, "copied %s (%s) to %s\n", render.Plural(c.Files, "file"), render.BytesOf(c.Bytes), render.Plain(c.To))
}

func (c *copying) run(ctx context.Context, to *cluster, args []string) (err error) {
	var count filecopy.Count
	switch in := c.req.Copy.In; {
	case c.local == "-" && in:
		return c.remote(ctx, to, c.in, io.Discard)
	case c.local == "-":
		return c.remote(ctx, to, nil, c.out)
	case in:
		count, err = c.upload(ctx, to)
	default:
		count, err = c.download(ctx, to)
	}
	if err != nil {
		return err
	}
	return c.Show(copied{count, args[0], args[1]})
}

// remote runs the workload's side of the copy.
func (c *copying) remote(ctx context.Context, to *cluster, in io.Reader, out io.Writer) error {
	code, err := client.Exec(ctx, to, c.workload, c.req, client.Streams{In: in, Out: out, Err: &render.OutputWriter{To: c.err}})
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err == nil && code != 0:
		return errs.New(errs.Failed, "the copy in service %s has ended with code %d", c.workload, code)
	}
	return err
}

func (c *copying) skipped(name string) {
	c.Say("note: %q is left out: it is no file, directory or link", name)
}

func (c *copying) upload(ctx context.Context, to *cluster) (count filecopy.Count, err error) {
	r, w := io.Pipe()
	packed := make(chan struct{})
	go func() {
		defer close(packed)
		var failed error
		count, failed = filecopy.Pack(w, c.local, filecopy.Packing{Follow: c.follow, Skipped: c.skipped})
		w.CloseWithError(failed)
	}()
	err = c.remote(ctx, to, r, io.Discard)
	r.Close()
	<-packed
	return count, err
}

func (c *copying) download(ctx context.Context, from *cluster) (filecopy.Count, error) {
	r, w := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		defer w.Close()
		ended <- c.remote(ctx, from, nil, w)
	}()
	count, err := filecopy.Unpack(r, c.local, filecopy.Unpacking{Top: filecopy.Top(c.req.Copy.Path), Owners: c.owners, Skipped: c.skipped})
	r.CloseWithError(err)
	if sent := <-ended; sent != nil && errors.Is(err, filecopy.ErrCut) {
		return count, sent
	}
	return count, err
}
