package built

import (
	"context"
	"io"
	"os"
	"os/exec"
	"regexp"
	"runtime"

	"drover/internal/errs"
	"drover/testenv/internal/race"
	"drover/testenv/rootfs"
)

// KernelEnv names a version of Linux, such as 6.1. Programs and tests are then linked to take the code paths of that
// kernel (see internal/linux/oldkernel).
const KernelEnv = "DROVER_KERNEL"

var kernelVersion = regexp.MustCompile(`^\d+\.\d+$`)

// target is what a binary is built for.
type target struct {
	arch     string
	detector bool // with the race detector
}

// name returns a binary's file name, which differs for each target.
func (t target) name(base string) string {
	if t.detector {
		base += "-race"
	}
	if t.arch != runtime.GOARCH {
		base += "-" + t.arch
	}
	if kernel := os.Getenv(KernelEnv); kernel != "" {
		base += "-linux" + kernel
	}
	return base
}

func (t target) tests(ctx context.Context, pkg string) (string, error) {
	return Once(ctx, t.name(TestsName(pkg)), func(path string) error { return t.link(ctx, path, pkg, "test", "-c", "-vet", "off") })
}

// link runs a go command that writes a binary. Go leaves one alone that is up to date. The flags are those of the
// Makefile and of the race stage, so that all builds share their compiled packages.
func (t target) link(ctx context.Context, path, pkg string, verb ...string) error {
	root, err := rootfs.ModuleRoot()
	if err != nil {
		return err
	}
	ldflags, env := "-w", []string{"CGO_ENABLED=0"}
	if t.detector {
		static, err := race.LinkerFlags(path + ".c")
		if err != nil {
			return err
		}
		verb, ldflags, env = append(verb, race.Flags()...), "-w "+static, race.Env()
	}
	if kernel := os.Getenv(KernelEnv); kernel != "" {
		if !kernelVersion.MatchString(kernel) {
			return errs.New(errs.Invalid, "%s=%s is no version of Linux", KernelEnv, kernel).WithNext("give two numbers, such as 6.1")
		}
		ldflags += " -X drover/internal/linux/oldkernel.assumed=" + kernel
	}
	cmd := exec.CommandContext(ctx, "go", append(verb, "-trimpath", "-ldflags", ldflags, "-o", path, pkg)...)
	cmd.Dir, cmd.Env = root, append(append(os.Environ(), env...), "GOARCH="+t.arch)
	if said, err := cmd.CombinedOutput(); err != nil {
		return errs.New(errs.Failed, "build %s: %w\n%s", pkg, err, said)
	}
	return nil
}

// compileC builds a C program. It installs Debian's cross compiler for arm64 if it needs that.
func (t target) compileC(ctx context.Context, path, source string) error {
	gcc := "gcc"
	if t.arch != runtime.GOARCH && t.arch == "arm64" {
		gcc = "aarch64-linux-gnu-gcc"
		if err := rootfs.Install(ctx, io.Discard, "gcc-aarch64-linux-gnu", "libc6-dev-arm64-cross"); err != nil {
			return err
		}
	}
	if said, err := exec.CommandContext(ctx, gcc, "-O2", "-Wall", "-static", "-pthread", "-o", path, source).CombinedOutput(); err != nil {
		return errs.New(errs.Failed, "build %s: %w\n%s", source, err, said).WithNext("apt-get install gcc libc6-dev")
	}
	return nil
}
