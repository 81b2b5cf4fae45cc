package vm

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"

	"drover/internal/errs"
	"drover/testenv/rootfs"
)

// qemuSuite has a QEMU that translates a library once for all processes. Debian 12's does so for each address that the
// library is loaded at, which takes most of its time.
const qemuSuite = "trixie"

// emulator says how QEMU emulates an architecture.
type emulator struct {
	debianPackage, program string
	kernelArgs             string
	board                  string
	cpu                    string
	countedCPU             string // added to cpu, because the clock counts instructions
}

var emulators = map[string]emulator{
	// The emulation of cmpxchg16b has corrupted guests. A string instruction would count once for each byte.
	"amd64": {"qemu-system-x86", "qemu-system-x86_64", "console=ttyS0", "pc", "max,-cx16", ",-erms,-fsrm,-la57"},
	// SVE has 256 bits, as on Graviton 3, so its registers hold more than NEON's. The standard's algorithm for pointer
	// authentication and a fifth level of page tables would take most of QEMU's time. MOPS would copy any amount of
	// memory in three instructions.
	"arm64": {"qemu-system-arm", "qemu-system-aarch64", "console=ttyAMA0 arm64.nomops", "virt,gic-version=3", "max,pauth-impdef=on,sve256=on,sme=off,lpa2=off", ""},
}

// processor returns QEMU's arguments for the board and its one processor. Guests with two have crashed under load.
func (e emulator) processor() []string {
	return []string{"-machine", e.board, "-smp", "1", "-accel", "tcg,tb-size=1024", "-icount", "shift=0,sleep=on", "-cpu", e.cpu + e.countedCPU}
}

// fetchQEMU unpacks the QEMU for guests of an architecture, and its libraries, into a folder.
func fetchQEMU(ctx context.Context, arch, dir string) error {
	return rootfs.ExtractFrom(ctx, qemuSuite, dir, emulators[arch].debianPackage)
}

// command returns a command for the QEMU in a folder. QEMU runs with its own C library, which may be newer than this
// machine's.
func (e emulator) command(dir string, args ...string) (*exec.Cmd, error) {
	loaders, _ := filepath.Glob(filepath.Join(dir, "usr/lib/*-linux-gnu/ld-linux-*"))
	if len(loaders) != 1 {
		return nil, errs.New(errs.Failed, "QEMU has come with %d dynamic loaders, want one", len(loaders)).WithNext("remove %s", dir)
	}
	libraries, share := filepath.Dir(loaders[0]), filepath.Join(dir, "usr/share")
	cmd := exec.Command(loaders[0], "--library-path", libraries, filepath.Join(dir, "usr/bin", e.program),
		"-L", filepath.Join(share, "qemu"), "-L", filepath.Join(share, "seabios"))
	cmd.Args = append(cmd.Args, args...)
	cmd.Env = append(os.Environ(), "QEMU_MODULE_DIR="+filepath.Join(libraries, "qemu"))
	return cmd, nil
}
