package docker

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

func TestTheFilesOfACommandAndItsChildrenAreListed(t *testing.T) {
	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), "sh", "-c", `echo > made; ln -s made link; cat link "$PWD/no such"`)
	cmd.Dir = dir
	paths, err := runAndListOpens(cmd)
	paths = slices.Compact(slices.DeleteFunc(paths, func(path string) bool { return !strings.HasPrefix(path, dir) }))
	if want := []string{dir + "/made", dir + "/link", dir + "/no such"}; !slices.Equal(paths, want) || cmd.ProcessState.ExitCode() != 1 {
		t.Errorf("it has opened %q: %v", paths, err)
	}
}

func TestACommandThatDoesNotStartFails(t *testing.T) {
	if _, err := runAndListOpens(exec.CommandContext(t.Context(), "/no/such/program")); err == nil {
		t.Error("no error")
	}
}
