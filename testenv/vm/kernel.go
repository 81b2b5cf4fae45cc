package vm

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"drover/internal/errs"
	"drover/testenv/rootfs"
)

// Kernel names the suite of Debian whose kernel a machine runs, and its architecture unless that is x86-64.
type Kernel string

// The kernels of Debian's releases.
const (
	Debian12      Kernel = "bookworm"     // Linux 6.1, without PAGEMAP_SCAN
	Debian13      Kernel = "trixie"       // Linux 6.12
	Debian13ARM64 Kernel = "trixie-arm64" // Linux 6.12, without soft-dirty bits
)

// Arch returns the kernel's architecture, as Go and Debian name it.
func (k Kernel) Arch() string {
	if _, arch, ok := strings.Cut(string(k), "-"); ok {
		return arch
	}
	return "amd64"
}

func (k Kernel) suite() string {
	suite, _, _ := strings.Cut(string(k), "-")
	return suite
}

// kernelScript takes from the packages in $0/unpacked: vmlinuz; all modules, with modprobe, as the disk modules.ext4; and
// in the folder early those that reach the disks, numbered in their order. The modules lose their compression and the
// mark of their signature, which would both cost the emulated processor much time.
const kernelScript = `cd "$0"
mv unpacked/boot/vmlinuz-* vmlinuz
mkdir -p kept/lib early
mv "$(find unpacked/lib/modules unpacked/usr/lib/modules -maxdepth 0 -type d 2>/dev/null | head -n 1)" kept/lib/modules
version=$(ls kept/lib/modules)
find kept -name '*.ko.xz' -exec xz -d {} +
find kept -name '*.ko' -exec truncate --size -28 {} +
depmod -b kept "$version"
n=10
for module in $(modprobe -d kept -S "$version" -C /dev/null --show-depends -a virtio_pci virtio_blk virtio_console |
	awk '$1 == "insmod" && !seen[$2]++ { print $2 }'); do
	cp "$module" "early/$((n += 1))-$(basename "$module")"
done
cp "$(find unpacked -path '*/bin/kmod' | head -n 1)" kept/lib/modules/modprobe
mkfs.ext4 -q -O ^has_journal -d kept/lib/modules modules.ext4 1G
rm -r kept unpacked`

// fetchKernel unpacks Debian's cloud kernel and keeps of it what a machine boots.
func fetchKernel(ctx context.Context, k Kernel, dir string) error {
	if err := rootfs.ExtractFor(ctx, k.suite(), k.Arch(), filepath.Join(dir, "unpacked"), "linux-image-cloud-"+k.Arch(), "kmod"); err != nil {
		return err
	}
	return run(ctx, "bash", "-ec", kernelScript, dir)
}

// packInitramfs packs the guest program and the modules that it needs first.
func packInitramfs(p parts, out string) error {
	var a archive
	a.folder("modules")
	if err := a.program("init", p.guest); err != nil {
		return err
	}
	files, err := os.ReadDir(filepath.Join(p.kernel, "early"))
	if err != nil {
		return errs.New(errs.Failed, "list the modules: %w", err)
	}
	for _, f := range files {
		if err := a.program("modules/"+f.Name(), filepath.Join(p.kernel, "early", f.Name())); err != nil {
			return err
		}
	}
	if err := os.WriteFile(out, a.bytes(), 0o644); err != nil {
		return errs.New(errs.Failed, "write the initramfs: %w", err)
	}
	return nil
}
