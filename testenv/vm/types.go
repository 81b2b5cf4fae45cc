package vm

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/cilium/ebpf/btf"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/testenv/rootfs"
)

// Types returns the BTF of a kernel, without its modules. It reads that from the kernel's image, and boots nothing.
func (k Kernel) Types(ctx context.Context, log io.Writer) (*btf.Spec, error) {
	dir, err := k.folder()
	if err != nil {
		return nil, err
	}
	unlock, err := rootfs.Lock(ctx, log, dir+".lock", unix.LOCK_EX)
	if err != nil {
		return nil, err
	}
	defer unlock()
	if err := rootfs.Install(ctx, log, "lz4", "zstd"); err != nil {
		return nil, err
	}
	kept, err := keepKernel(ctx, log, k, dir)
	if err != nil {
		return nil, err
	}
	image, err := os.ReadFile(filepath.Join(kept, "vmlinuz"))
	if err != nil {
		return nil, errs.New(errs.Failed, "read the kernel: %w", err)
	}
	if k.Arch() == "amd64" { // arm64's image is not compressed
		if image, err = decompress(ctx, image); err != nil {
			return nil, err
		}
	}
	_, rest, found := bytes.Cut(image, btfHeader)
	if !found {
		return nil, errs.New(errs.Failed, "the kernel of %s has no BTF", k)
	}
	return btf.LoadSpecFromReader(bytes.NewReader(image[len(image)-len(rest)-len(btfHeader):]))
}

// btfHeader is the start of a struct btf_header: its magic number, version, flags and length, and the offset of the types.
var btfHeader = []byte{0x9f, 0xeb, 1, 0, 24, 0, 0, 0, 0, 0, 0, 0}

// decompress returns the kernel that a bzImage contains (Documentation/arch/x86/boot.rst in Linux).
func decompress(ctx context.Context, image []byte) ([]byte, error) {
	const setupSectors, payloadOffset, payloadLength = 0x1f1, 0x248, 0x24c
	start := 512*(uint32(image[setupSectors])+1) + binary.LittleEndian.Uint32(image[payloadOffset:])
	payload := image[start:][:binary.LittleEndian.Uint32(image[payloadLength:])-4] // the last four bytes are the kernel's size
	program := "zstd"
	if bytes.HasPrefix(payload, []byte{0x02, 0x21, 0x4c, 0x18}) {
		program = "lz4"
	}
	cmd := exec.CommandContext(ctx, program, "-dc")
	cmd.Stdin = bytes.NewReader(payload)
	kernel, err := cmd.Output()
	return kernel, errs.WrapAs(errs.Failed, err, "decompress the kernel with %s", program)
}
