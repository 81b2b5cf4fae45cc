package docker

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"drover/worker/driver/container/manager"
	"drover/worker/host/mounts"
)

// This file asks docker compose what a project is made of. `compose config` prints its images and mounts, but not the
// files that went into them, so those are taken from the files that the command opens.

// ComposeProject says how compose was called for a project.
type ComposeProject struct {
	Name, Dir             string
	Definitions, EnvFiles []string
}

// ComposeModel is what compose makes of a project's files, with all profiles.
type ComposeModel struct {
	Read     []string // the files that compose has read or tried to
	Images   []string // by their names
	Mounts   []composeMount
	Contexts []string // the directories from which images are built
	// Services has each service as compose has printed it.
	Services map[string]json.RawMessage
	// Err says why the model may be incomplete.
	Err error
}

// composeMount is a path of the host that a service mounts.
type composeMount struct {
	Source             string
	ReadOnly, IsSecret bool
}

const (
	timeout = 30 * time.Second
	// maxUnset is how many required variables may be missing, because they have come from a shell or a unit.
	maxUnset = 16
)

// ask runs compose until it accepts the project, or nothing is left to try.
func (p ComposeProject) ask(ctx context.Context) (m ComposeModel) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var variables []string
	for flags := []string{"--profile", "*"}; ; {
		out, read, err := p.config(ctx, flags, variables)
		if m.Read = append(m.Read, read...); err == nil {
			m.Err = m.parse(p.Name, out)
			return m
		}
		_, rest, isUnset := strings.Cut(err.Error(), "required variable ")
		switch name, _, _ := strings.Cut(rest, " "); {
		case isUnset && len(variables) < maxUnset:
			variables = append(variables, name+"=1")
		case flags != nil: // a profile that nobody uses may lack its files
			flags = nil
		default:
			m.Err = err
			return m
		}
	}
}

// config runs `docker compose config`.
func (p ComposeProject) config(ctx context.Context, flags, variables []string) (out []byte, read []string, err error) {
	args := append([]string{"compose", "--project-name", p.Name, "--project-directory", p.Dir}, flags...)
	for _, path := range p.Definitions {
		args = append(args, "--file", manager.CurrentPath(path))
	}
	for _, path := range p.EnvFiles {
		args = append(args, "--env-file", path)
	}
	cmd := exec.CommandContext(ctx, "docker", append(args, "config", "--format", "json")...)
	var stdout, stderr bytes.Buffer
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = p.Dir, &stdout, &stderr, time.Second
	cmd.Env = append([]string{"PATH=" + os.Getenv("PATH"), "HOME=/root", "PWD=" + p.Dir}, variables...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // compose is a child of docker
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	opened, err := runAndListOpens(cmd)
	if said := strings.TrimSpace(stderr.String()); err != nil && said != "" {
		err = errors.New(said[strings.LastIndexByte(said, '\n')+1:])
	}
	return stdout.Bytes(), p.ownFiles(opened), err
}

// programsOwn lists where compose reads for its own sake.
var programsOwn = []string{
	"/dev", "/proc", "/sys", "/lib", "/usr/lib", "/usr/libexec", "/usr/share", "/usr/local/lib/docker", "/usr/local/libexec", "/root/.docker", "/root/.cache",
	"/etc/ssl", "/etc/pki",
}

// ownFiles returns those of the opened paths that belong to the project. compose begins with a definition.
func (p ComposeProject) ownFiles(opened []string) (all []string) {
	for _, path := range opened {
		if plain := strings.TrimSuffix(path, manager.Retired); slices.Contains(p.Definitions, plain) {
			all = append(all, plain)
			continue
		}
		isProgramsOwn := filepath.Dir(path) == "/etc" && filepath.Ext(path) != ".env" ||
			slices.ContainsFunc(programsOwn, func(dir string) bool { return mounts.Below(dir, path) })
		if info, err := os.Stat(path); len(all) > 0 && !isProgramsOwn && (err != nil || info.Mode().IsRegular()) {
			all = append(all, path)
		}
	}
	return all
}

// parse adds what `compose config` has printed.
func (m *ComposeModel) parse(project string, out []byte) error {
	var config struct {
		Services map[string]struct {
			Image   string
			Build   struct{ Context string }
			Volumes []struct {
				Type, Source string
				ReadOnly     bool `json:"read_only"`
			}
		}
		Secrets, Configs map[string]struct{ File string }
	}
	if err := json.Unmarshal(bytes.ReplaceAll(out, []byte("$$"), []byte("$")), &config); err != nil {
		return fmt.Errorf("its answer cannot be read: %w", err)
	}
	_ = json.Unmarshal(out, &struct{ Services *map[string]json.RawMessage }{&m.Services}) // it has just been read
	for name, s := range config.Services {
		if m.Images = append(m.Images, cmp.Or(s.Image, project+"-"+name)); filepath.IsAbs(s.Build.Context) {
			m.Contexts = append(m.Contexts, filepath.Clean(s.Build.Context))
		}
		for _, v := range s.Volumes {
			if v.Type == "bind" {
				m.Mounts = append(m.Mounts, composeMount{Source: filepath.Clean(v.Source), ReadOnly: v.ReadOnly})
			}
		}
	}
	for _, files := range []map[string]struct{ File string }{config.Secrets, config.Configs} {
		for _, f := range files {
			m.Mounts = append(m.Mounts, composeMount{Source: filepath.Clean(f.File), ReadOnly: true, IsSecret: true})
		}
	}
	m.Mounts = slices.DeleteFunc(m.Mounts, func(m composeMount) bool { return !filepath.IsAbs(m.Source) })
	return nil
}
