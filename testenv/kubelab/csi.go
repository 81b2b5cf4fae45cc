package kubelab

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/testenv/rootfs"
)

// CSIClass is the storage class of Options.CSI. It creates a volume when a claim's pod is scheduled, and deletes it with the
// claim. Each node runs Kubernetes' csi-provisioner and the plugin in testdata/csi-folders, whose volumes are the folders
// /disk/csi/volume-NAME. They are neither attached nor staged, and have no limit of size.
const CSIClass = "csi"

const csiObjects = `---
{apiVersion: storage.k8s.io/v1, kind: CSIDriver, metadata: {name: folders.csi.test}, spec: {attachRequired: false, fsGroupPolicy: File}}
---
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: ` + CSIClass + `}, provisioner: folders.csi.test,
 volumeBindingMode: WaitForFirstConsumer, reclaimPolicy: Delete}
`

// csiUnits are the command lines of a node's units, by their programs. The kubelet's unit wants them.
var csiUnits = map[string]string{
	"csi-folders": "",
	"csi-provisioner": "--kubeconfig /etc/kube/config --csi-address /var/lib/kubelet/plugins_registry/folders.sock --node-deployment" +
		" --strict-topology --immediate-topology=false --worker-threads 4",
}

// prepareCSI gives all nodes the units of CSIClass, and creates the class.
func (l *Lab) prepareCSI(ctx context.Context) error {
	dir, err := buildCSI(ctx, l.with.Log)
	if err != nil {
		return err
	}
	for _, m := range l.Workers {
		for name, args := range csiUnits {
			unit := fmt.Appendf(nil, "[Unit]\nStartLimitIntervalSec=0\n[Service]\nEnvironment=NODE_NAME=%s\nExecStart=%s %s\nRestart=always\nRestartSec=1\n", m.Name, bin+name, args)
			if err := errors.Join(m.Install(filepath.Join(dir, name), bin+name), os.WriteFile(m.Path("/etc/systemd/system/"+name+".service"), unit, 0o644)); err != nil {
				return err
			}
		}
		if _, err := m.Run(ctx, "systemctl", "add-wants", "kubelet.service", "csi-folders.service", "csi-provisioner.service"); err != nil {
			return err
		}
	}
	return l.Apply(ctx, csiObjects)
}

// buildCSI returns a directory of the test bed with the programs of csiUnits. It builds them once for each state of their module.
func buildCSI(ctx context.Context, log io.Writer) (string, error) {
	root, noRoot := rootfs.ModuleRoot()
	bed, noBed := rootfs.Testbed()
	source := filepath.Join(root, "testenv/kubelab/testdata/csi-folders")
	code, noCode := os.ReadFile(filepath.Join(source, "main.go"))
	versions, noVersions := os.ReadFile(filepath.Join(source, "go.mod"))
	if err := errors.Join(noRoot, noBed, noCode, noVersions); err != nil {
		return "", err
	}
	kept := filepath.Join(bed, fmt.Sprintf("csi-%.6x", sha256.Sum256(append(code, versions...))))
	unlock, err := rootfs.Lock(ctx, log, kept+".lock", unix.LOCK_EX)
	if err != nil {
		return "", err
	}
	defer unlock()
	if _, err := os.Stat(kept); err == nil {
		return kept, nil
	}
	fmt.Fprintln(log, "building csi-provisioner and a CSI plugin, once; this takes some minutes")
	scratch := kept + ".building"
	defer os.RemoveAll(scratch)
	cmd := exec.CommandContext(ctx, "nice", "go", "build", "-ldflags", "-s -w", "-o", scratch+"/", ".", "tool")
	cmd.Dir, cmd.Env = source, append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", errs.New(errs.Failed, "build the programs for CSI: %w: %s", err, out).WithNext("see that go can download the modules of %s", source)
	}
	return kept, os.Rename(scratch, kept)
}
