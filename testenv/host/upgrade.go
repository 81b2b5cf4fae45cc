package host

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"drover/internal/errs"
	"drover/internal/wait"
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
	_, err = h.Run(ctx, "dpkg", "--install", "--recursive", dir)
	return err
}

// patchArchive makes the packages in the working directory apt's only source.
const patchArchive = `set -e; cd "$0"
for deb in *.deb; do
	dpkg-deb --field "$deb"
	printf 'Filename: ./%s\nSize: %s\nSHA256: %.64s\n\n' "$deb" "$(stat -c %s "$deb")" "$(sha256sum "$deb")"
done >Packages
rm -f /etc/apt/sources.list.d/*
echo "deb [trusted=yes] file:$0 ./" >/etc/apt/sources.list`

// OfferPatches lets the host's apt find the newer packages of a patch day, an index of rootfs.Patched. It installs none.
func (h *Host) OfferPatches(ctx context.Context, day int) error {
	debs, err := rootfs.PatchPackages(ctx, os.Stderr, day)
	if err != nil {
		return err
	}
	dir := "/var/local/patches-" + strconv.Itoa(day)
	for _, deb := range debs {
		if err := h.Install(deb, filepath.Join(dir, strings.ReplaceAll(filepath.Base(deb), "%", "_"))); err != nil { // apt reads % as an escape
			return err
		}
	}
	_, err = h.Run(ctx, "sh", "-c", patchArchive, dir)
	return err
}

// BootWhenDown boots the host whenever it has shut down, so that a reboot works, until ctx ends or a boot fails.
func (h *Host) BootWhenDown(ctx context.Context) error {
	for wait.Sleep(ctx, 100*time.Millisecond) {
		if h.Up() {
			continue
		}
		err := h.Kill(context.WithoutCancel(ctx))
		if err == nil {
			err = h.Boot(ctx)
		}
		if err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}
