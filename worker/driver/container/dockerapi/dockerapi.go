// Package dockerapi calls the API of root's dockerd on its unix socket. Bodies are the caller's types or raw JSON, so that
// a container's options pass through unchanged, also those that this release does not know.
package dockerapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"drover/internal/errs"
	"drover/internal/linux/proc"
)

const socket, pidFile = "/run/docker.sock", "/run/docker.pid"

// Timeout bounds a call that moves no image.
const Timeout = time.Minute

var client = &http.Client{Transport: &http.Transport{
	DisableKeepAlives: true,
	DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	},
}}

// Daemon returns the pid of dockerd, or 0 if it does not run.
func Daemon() int {
	is := func(pid int) bool {
		p, err := proc.Stat(pid)
		return err == nil && p.Comm == "dockerd" && !p.Zombie()
	}
	text, _ := os.ReadFile(pidFile) // it may have been told to use another
	if pid, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil && is(pid) {
		return pid
	}
	all, _ := proc.All() // without a list there is none
	if i := slices.IndexFunc(all, is); i >= 0 {
		return all[i]
	}
	return 0
}

// Began returns when dockerd has started, or the zero Time if that is not known.
func Began() time.Time {
	info, err := os.Stat(pidFile)
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}

// Stream makes a call and returns the answer's body, which the caller closes. It fails with errs.NotFound or errs.Conflict
// if dockerd says so, and with errs.Unavailable if dockerd does not answer.
func Stream(ctx context.Context, method, path, contentType string, body io.Reader) (io.ReadCloser, error) {
	if Daemon() == 0 { // a connection would make systemd start one that was stopped on purpose
		return nil, errs.New(errs.Unavailable, "dockerd does not run on this host").WithNext("install docker 25 or later, and run `systemctl start docker`")
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://docker"+path, body)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", contentType)
	resp, err := client.Do(req)
	if err != nil {
		return nil, errs.New(errs.Unavailable, "dockerd does not answer at %s: %w", socket, err).WithNext("see `systemctl status docker`")
	}
	if resp.StatusCode < http.StatusBadRequest {
		return resp.Body, nil
	}
	defer resp.Body.Close()
	var said struct{ Message string }
	_ = json.NewDecoder(io.LimitReader(resp.Body, 64<<10)).Decode(&said) // the status will do
	kind := map[int]errs.Kind{http.StatusNotFound: errs.NotFound, http.StatusConflict: errs.Conflict}[resp.StatusCode]
	return nil, errs.New(cmp.Or(kind, errs.Failed), "docker: %s", cmp.Or(said.Message, resp.Status))
}

// Call sends in as JSON and reads the answer into out. Either may be nil.
func Call(ctx context.Context, method, path string, in, out any) error {
	var body io.Reader
	if in != nil {
		b, err := json.Marshal(in)
		if err != nil {
			return err
		}
		body = bytes.NewReader(b)
	}
	answer, err := Stream(ctx, method, path, "application/json", body)
	if err != nil {
		return err
	}
	defer answer.Close()
	if out == nil {
		return nil
	}
	return errs.WrapAs(errs.Failed, json.NewDecoder(answer).Decode(out), "read docker's answer to %s", path)
}

// Get returns what dockerd says at a path.
func Get[T any](ctx context.Context, path string) (v T, err error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	err = Call(ctx, http.MethodGet, path, nil, &v)
	return v, err
}

// Change makes a call that outlasts ctx, because dockerd may carry out one that was given up at any later time.
func Change(ctx context.Context, method, path string, in, out any) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), Timeout)
	defer cancel()
	return Call(ctx, method, path, in, out)
}

// Load gives dockerd an archive of images.
func Load(ctx context.Context, archive io.Reader) error {
	return upload(ctx, "/images/load?quiet=1", archive)
}

// Import has dockerd make an image from an archive of files.
func Import(ctx context.Context, archive io.Reader, options url.Values) error {
	return upload(ctx, "/images/create?fromSrc=-&"+options.Encode(), archive)
}

func upload(ctx context.Context, path string, archive io.Reader) error {
	answer, err := Stream(ctx, http.MethodPost, path, "application/x-tar", io.NopCloser(archive))
	if err != nil {
		return err
	}
	defer answer.Close()
	for in := json.NewDecoder(answer); in.More(); {
		var progress struct{ Error string }
		if err := in.Decode(&progress); err != nil {
			return errs.New(errs.Failed, "docker: %w", err)
		} else if progress.Error != "" {
			return errs.New(errs.Failed, "docker: %s", progress.Error)
		}
	}
	return nil
}
