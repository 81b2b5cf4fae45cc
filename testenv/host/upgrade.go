package host

import (
	"context"
	"os"
	"path/filepath"

	"drover/internal/errs"
	"drover/testenv/rootfs"
)

// UpgradeCRIU installs the CRIU of rootfs.NewerCRIU on a running host with dpkg, as an operator's upgrade does. It
// restarts nothing, and the host keeps that version when it boots again. It may be repeated.
func (h *Host) UpgradeCRIU(ctx context.Context) error {
	if !h.Up() {
		return errs.New(errs.Unavailable, "upgrade CRIU: host %s is down", h.Name).WithNext("boot it")
	}
	debs, err := rootfs.NewerCRIUPackages(ctx, os.Stderr) // the host's bed holds the lock
	if err != nil || len(debs) == 0 {
		return err
	}
	const dir = "/run/criu-upgrade"
	defer os.RemoveAll(h.Path(dir))
	for _, deb := range debs {
		if err := h.Install(deb, filepath.Join(dir, filepath.Base(deb))); err != nil {
			return err
		}
	}
	// Without --force-unsafe-io, dpkg waits for the machine's disk, which a host's power cut does not affect.
	_, err = h.Run(ctx, "dpkg", "--force-unsafe-io", "--install", "--recursive", dir)
	return err
}
