package compose

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"drover/internal/errs"
	"drover/internal/model/workload"
)

// Up has compose create and start a service, and those that it depends on. It replaces no container. Its errors become the
// cause of an end, so their text has the advice.
func (s Service) Up(ctx context.Context) error {
	byHand := "run `docker compose up -d` in " + workload.ShellWord(s.Dir)
	usesHome := false
	for _, file := range s.Files {
		text, err := os.ReadFile(file)
		if err != nil {
			return errs.New(errs.NotFound, "its container was removed, and %s is missing; if that is renamed, start all members of its set", file)
		}
		usesHome = usesHome || slices.ContainsFunc([]string{"~/", "$HOME", "${HOME"}, func(home string) bool { return strings.Contains(string(text), home) })
	}
	// With other variables than its user has had, the service might get other volumes.
	said, err := s.compose(ctx, "config", "--hash", s.Name)
	if (usesHome || strings.Contains(said, "variable is not set")) && (err != nil || !strings.Contains(said, s.Hash)) {
		return errs.New(errs.Refused, "its container was removed, and compose needs its user's variables: %s", byHand)
	}
	if said, err = s.compose(ctx, "up", "--detach", "--no-recreate", "--", s.Name); err != nil {
		return errs.New(errs.Failed, "compose cannot start it: %s (%w); %s", said[strings.LastIndexByte(said, '\n')+1:], err, byHand)
	}
	return nil
}

func (s Service) compose(ctx context.Context, args ...string) (string, error) {
	flags := []string{"compose", "--project-name", s.Project, "--project-directory", s.Dir}
	for _, file := range s.Files {
		flags = append(flags, "--file", file)
	}
	for _, file := range s.EnvFiles {
		flags = append(flags, "--env-file", file)
	}
	cmd := exec.CommandContext(ctx, "docker", slices.Concat(flags, args)...)
	cmd.Dir, cmd.WaitDelay = s.Dir, time.Second
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=/root", "PWD=" + s.Dir}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // compose is a child of docker
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}
