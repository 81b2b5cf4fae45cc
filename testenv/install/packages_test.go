package install

import (
	"cmp"
	"debug/elf"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"drover/testenv/rootfs"
)

var machines = map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64}

// TestThePackagesFitTheirSystem runs none of the programs, so that -arch can name another architecture.
func TestThePackagesFitTheirSystem(t *testing.T) {
	debs, roots := debianPackages(t), t.TempDir()
	for _, deb := range debs {
		said, err := exec.CommandContext(t.Context(), "dpkg-deb", "--field", deb, "Architecture").Output()
		if got := strings.TrimSpace(string(said)); err != nil || got != *arch {
			t.Errorf("%s is for %q, want %s: %v", deb, got, *arch, err)
		}
		// Each is unpacked alone, so that it cannot rely on what the other depends on.
		name, _, _ := strings.Cut(filepath.Base(deb), "_")
		if err := rootfs.Unpack(t.Context(), cmp.Or(*debian, "bookworm"), *arch, filepath.Join(roots, name), deb); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"drover", "drover-kube"} {
		program := openProgram(t, filepath.Join(roots, "drover/usr/bin", name))
		if program.Section(".interp") != nil {
			t.Errorf("%s is not static, and its package depends on no C library", name)
		}
	}
	if *debian != "" {
		checkLinking(t, filepath.Join(roots, "criu"), "usr/sbin/criu")
	}
}

// openProgram opens a program or a library, which must be for the architecture of -arch.
func openProgram(t *testing.T, path string) *elf.File {
	t.Helper()
	f, err := elf.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	if f.Machine != machines[*arch] {
		t.Errorf("%s is for %v, want %s", path, f.Machine, *arch)
	}
	return f
}

// checkLinking does what the dynamic linker does: it finds the program's libraries in root, and in them each symbol that
// the program needs, in the version that it needs.
func checkLinking(t *testing.T, root, path string) {
	t.Helper()
	program := openProgram(t, filepath.Join(root, path))
	libraries, err := program.ImportedLibraries()
	if err != nil {
		t.Fatal(err)
	}
	defined := map[string]bool{}
	for _, name := range libraries {
		inUsr, _ := filepath.Glob(filepath.Join(root, "usr/lib/*-linux-gnu", name))
		inLib, _ := filepath.Glob(filepath.Join(root, "lib/*-linux-gnu", name)) // Debian 12
		found := slices.Concat(inUsr, inLib)
		if len(found) == 0 {
			t.Fatalf("%s needs %s, which its package does not depend on", path, name)
		}
		symbols, err := openProgram(t, found[0]).DynamicSymbols()
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range symbols {
			if s.Section != elf.SHN_UNDEF {
				defined[s.Name+"@"], defined[s.Name+"@"+s.Version] = true, true
			}
		}
	}
	needed, err := program.ImportedSymbols()
	if err != nil || len(needed) == 0 {
		t.Fatalf("%s needs %d symbols: %v", path, len(needed), err)
	}
	for _, s := range needed {
		if !defined[s.Name+"@"+s.Version] {
			t.Errorf("%s needs %s@%s, which none of %v has", path, s.Name, s.Version, libraries)
		}
	}
	t.Logf("%s finds %d symbols in %v", path, len(needed), libraries)
}
