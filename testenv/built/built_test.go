package built_test

import (
	"os/exec"
	"testing"

	"drover/testenv/built"
)

func TestAProgramForAnOldKernelIsKeptApart(t *testing.T) {
	t.Setenv(built.DirEnv, t.TempDir())
	for _, c := range []struct{ kernel, want string }{{"", "false false"}, {"6.1", "false true"}} {
		t.Setenv(built.KernelEnv, c.kernel)
		program, err := built.Program(t.Context(), "./testenv/built/testdata/lacks")
		if err != nil {
			t.Fatal(err)
		}
		if got, err := exec.CommandContext(t.Context(), program).Output(); err != nil || string(got) != c.want {
			t.Errorf("for the kernel %q it prints %q, want %q: %v", c.kernel, got, c.want, err)
		}
	}
	t.Setenv(built.KernelEnv, "bookworm")
	if _, err := built.Program(t.Context(), "./testenv/built/testdata/lacks"); err == nil {
		t.Error("a name is taken for a version, and would switch nothing")
	}
}
