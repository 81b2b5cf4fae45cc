package docker

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/driver/container/dockerapi"
	"drover/worker/output"
)

// logReader is manager.Manager.Log.
func logReader(id string) output.ForeignLog {
	return func(ctx context.Context, opts workerapi.LogOptions, got func(output.ForeignLine) error) error {
		path := fmt.Sprintf("/containers/%s/logs?timestamps=true&stdout=%t&stderr=%t&follow=%t&since=%d",
			url.PathEscape(id), opts.Stream != "stderr", opts.Stream != "stdout", opts.Follow, max(0, opts.Since.Unix()))
		if opts.Tail > 0 {
			path += fmt.Sprint("&tail=", opts.Tail)
		}
		body, err := dockerapi.Stream(ctx, http.MethodGet, path, "", nil)
		if err != nil {
			if errs.KindOf(err) == errs.Conflict { // it is being removed
				return errs.New(errs.NotFound, "%w", err)
			}
			return err
		}
		defer body.Close()
		in := bufio.NewReader(body)
		if first, _ := in.Peek(1); len(first) == 1 && first[0] >= '0' { // the log of a terminal has no frames
			_, err = output.ReadStamped(in, got)
			return err
		}
		return readLogFrames(in, got)
	}
}

// readLogFrames reads dockerd's multiplexed stream, which has a frame for each entry.
func readLogFrames(in io.Reader, got func(output.ForeignLine) error) error {
	for {
		var header [8]byte
		var text []byte
		_, err := io.ReadFull(in, header[:])
		if err == nil {
			text, err = io.ReadAll(io.LimitReader(in, int64(binary.BigEndian.Uint32(header[4:]))))
		}
		line, ok := output.Stamped(text)
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return errs.New(errs.Unavailable, "read docker's log: %w", err)
		case !ok:
			return errs.New(errs.Failed, "docker: %.500s", text)
		}
		if err := got(line); err != nil {
			return err
		}
	}
}
