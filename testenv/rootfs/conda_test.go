package rootfs

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"drover/internal/errs"
)

// fakeMicromamba writes where the real one does, and installs a program that holds the user's configuration.
const fakeMicromamba = `#!/bin/sh -e
PATH=/usr/bin:/bin
[ -z "$MAMBARC" ] || [ -e "$MAMBARC" ]
while [ "$1" != -p ]; do shift; done
mkdir -p "$2/bin" "$HOME/.conda" "$XDG_CACHE_HOME/mamba" "$MAMBA_ROOT_PREFIX" "$CONDA_PKGS_DIRS"
cp "$CONDARC" "$2/bin/minio"
`

func TestMicromambaReadsTheUsersConfigurationAndLeavesOnlyTheProgram(t *testing.T) {
	home, bed := t.TempDir(), filepath.Join(t.TempDir(), "new")
	for name, content := range map[string]string{"micromamba": fakeMicromamba, ".condarc": "a mirror"} {
		if err := os.WriteFile(filepath.Join(home, name), []byte(content), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv(TestbedEnv, bed)
	t.Setenv("PATH", home)
	t.Setenv("HOME", home)
	for _, name := range []string{"XDG_CACHE_HOME", "MAMBA_ROOT_PREFIX", "CONDA_PKGS_DIRS", "CONDARC", "MAMBARC"} {
		t.Setenv(name, filepath.Join(home, name))
	}
	os.Unsetenv("CONDARC")
	os.Unsetenv("MAMBARC")
	server, err := S3Server(t.Context(), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(server); string(got) != "a mirror" {
		t.Errorf("it has read the configuration %q: %v", got, err)
	}
	for dir, want := range map[string][]string{home: {".condarc", "micromamba"}, bed: {"minio", "minio.lock"}} {
		entries, err := os.ReadDir(dir)
		if !slices.EqualFunc(entries, want, func(e os.DirEntry, name string) bool { return e.Name() == name }) {
			t.Errorf("%s has %v, want %v: %v", dir, entries, want, err)
		}
	}
}

func TestWithoutMicromambaTheAdvisedFileServes(t *testing.T) {
	bed := t.TempDir()
	t.Setenv(TestbedEnv, bed)
	t.Setenv("PATH", t.TempDir())
	advised := filepath.Join(bed, "minio")
	if _, err := S3Server(t.Context(), io.Discard); errs.KindOf(err) != errs.NotFound || !strings.HasSuffix(errs.NextOf(err), advised) {
		t.Fatalf("it says %v, next %q", err, errs.NextOf(err))
	}
	if err := os.WriteFile(advised, nil, 0o755); err != nil {
		t.Fatal(err)
	}
	if server, err := S3Server(t.Context(), io.Discard); server != advised {
		t.Errorf("it returns %q: %v", server, err)
	}
}
