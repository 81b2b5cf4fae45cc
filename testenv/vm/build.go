package vm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/testenv/built"
	"drover/testenv/rootfs"
)

// modules are what the cloud kernel has not built in and a guest needs, in the order in which they load: its disk, what criu
// asks the kernel about sockets, locks, mounts and network namespaces, what a fence is made of, and docker's rules.
var modules = []string{
	"virtio", "virtio_ring", "virtio_pci_legacy_dev", "virtio_pci_modern_dev", "virtio_pci", "virtio_console",
	"virtio_blk", "libcrc32c", "crc32c_generic", "nfnetlink", "nf_tables", "inet_diag", "tcp_diag", "udp_diag", "raw_diag",
	"unix_diag", "af_packet_diag", "netlink_diag", "nf_defrag_ipv6", "nf_defrag_ipv4", "nf_conntrack", "nf_conntrack_netlink",
	"nft_ct", "nf_reject_ipv4", "nf_reject_ipv6", "nft_reject", "nft_reject_ipv4", "nft_reject_ipv6", "nft_reject_inet", "x_tables",
	"nft_compat", "tun", "veth", "llc", "stp", "bridge", "macvlan", "overlay", "autofs4",
	"nf_nat", "nft_chain_nat", "nft_nat", "xt_nat", "xt_tcpudp", "xt_addrtype", "xt_conntrack", "xt_MASQUERADE",
	"nf_socket_ipv4", "nf_socket_ipv6", "nft_socket",
}

// Kernel names the suite of Debian whose kernel a machine runs.
type Kernel string

// The kernels of Debian's releases.
const (
	Debian12 Kernel = "bookworm" // Linux 6.1, without PAGEMAP_SCAN
	Debian13 Kernel = "trixie"   // Linux 6.12
)

// parts are what a machine boots from.
type parts struct {
	qemu    string   // a folder that QEMU is unpacked in
	kernel  string   // a folder with vmlinuz and modules
	disk    string   // a copy of the test hosts' root file system
	guest   string   // the program that is pid 1
	counted bool     // the guest's clock counts instructions
	layers  []string // directories, of which each becomes a further disk
}

// build makes the parts that the test bed's folder lacks. It installs what it needs through apt.
func build(ctx context.Context, log io.Writer, k Kernel) (parts, error) {
	root, err := rootfs.Build(ctx, log)
	if err != nil {
		return parts{}, err
	}
	bed, err := rootfs.Testbed()
	if err != nil {
		return parts{}, err
	}
	p := parts{qemu: filepath.Join(bed, "vm-qemu"), kernel: filepath.Join(bed, "vm-"+string(k)), disk: filepath.Join(bed, "vm-disk", "root.ext4")}
	if p.guest, err = built.Program(ctx, "./testenv/vm/guest"); err != nil {
		return p, err
	}
	unlock, err := rootfs.Lock(ctx, log, filepath.Join(bed, "vm.lock"), unix.LOCK_EX)
	if err != nil {
		return p, err
	}
	defer unlock()
	if err := rootfs.Install(ctx, log, "mmdebstrap", "xz-utils", "e2fsprogs"); err != nil {
		return p, err
	}
	if err := keep(log, p.qemu, qemuSuite, func() error { return fetchQEMU(ctx, p.qemu) }); err != nil {
		return p, err
	}
	if err := keep(log, p.kernel, strings.Join(modules, " "), func() error { return fetchKernel(ctx, k, p.kernel) }); err != nil {
		return p, err
	}
	return p, keep(log, filepath.Dir(p.disk), rootfs.Recipe(), func() error { return makeDisk(ctx, root, p.disk) })
}

// keep empties a folder and calls fill, unless the folder was filled by the same recipe.
func keep(log io.Writer, dir, recipe string, fill func() error) error {
	stamp := filepath.Join(dir, "stamp")
	if have, err := os.ReadFile(stamp); err == nil && string(have) == recipe {
		return nil
	}
	started := time.Now()
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o755)); err != nil {
		return errs.New(errs.Failed, "make the machines' folder: %w", err)
	}
	if err := fill(); err != nil {
		return err
	}
	if err := os.WriteFile(stamp, []byte(recipe), 0o644); err != nil {
		return errs.New(errs.Failed, "write the stamp: %w", err)
	}
	fmt.Fprintf(log, "built %s in %s\n", dir, time.Since(started).Round(time.Second))
	return nil
}

// makeDisk copies a directory into a new, sparse image of a file system.
func makeDisk(ctx context.Context, from, image string) error {
	return run(ctx, "mkfs.ext4", "-q", "-O", "^has_journal", "-d", from, image, "3G")
}

// fetchKernel unpacks Debian's cloud kernel and keeps of it what a machine boots.
func fetchKernel(ctx context.Context, k Kernel, dir string) error {
	scratch := filepath.Join(dir, "unpacked")
	defer os.RemoveAll(scratch)
	if err := rootfs.ExtractFrom(ctx, string(k), scratch, "linux-image-cloud-amd64"); err != nil {
		return err
	}
	images, err := filepath.Glob(filepath.Join(scratch, "boot", "vmlinuz-*"))
	if err != nil || len(images) != 1 {
		return errs.New(errs.Failed, "the kernel package holds %d kernels, want one", len(images))
	}
	if err := errors.Join(os.Rename(images[0], filepath.Join(dir, "vmlinuz")), os.Mkdir(filepath.Join(dir, "modules"), 0o755)); err != nil {
		return errs.New(errs.Failed, "keep the kernel: %w", err)
	}
	found := map[string]string{}
	err = filepath.WalkDir(scratch, func(path string, _ fs.DirEntry, err error) error {
		if name, ok := strings.CutSuffix(strings.TrimSuffix(filepath.Base(path), ".xz"), ".ko"); ok {
			found[strings.ReplaceAll(name, "-", "_")] = path
		}
		return err
	})
	if err != nil {
		return errs.New(errs.Failed, "look through the kernel's modules: %w", err)
	}
	for i, name := range modules {
		if found[name] == "" {
			continue // built in
		}
		plain, err := exec.CommandContext(ctx, "xz", "-dcf", found[name]).Output() // it copies a module that is not compressed
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, "modules", fmt.Sprintf("%02d-%s.ko", i, name)), plain, 0o644)
		}
		if err != nil {
			return errs.New(errs.Failed, "unpack the kernel module %s: %w", name, err)
		}
	}
	return nil
}

// packInitramfs packs the guest program and the modules.
func packInitramfs(p parts, out string) error {
	var a archive
	a.folder("modules")
	if err := a.program("init", p.guest); err != nil {
		return err
	}
	files, err := os.ReadDir(filepath.Join(p.kernel, "modules"))
	if err != nil {
		return errs.New(errs.Failed, "list the modules: %w", err)
	}
	for _, f := range files {
		if err := a.module("modules/"+f.Name(), filepath.Join(p.kernel, "modules", f.Name())); err != nil {
			return err
		}
	}
	if err := os.WriteFile(out, a.bytes(), 0o644); err != nil {
		return errs.New(errs.Failed, "write the initramfs: %w", err)
	}
	return nil
}

func run(ctx context.Context, argv ...string) error {
	if out, err := exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput(); err != nil {
		return errs.New(errs.Failed, "%s: %w: %s", argv[0], err, strings.TrimSpace(string(out)))
	}
	return nil
}
