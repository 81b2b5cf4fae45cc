package host

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// kubeletWants are the machine's settings that a kubelet insists on.
var kubeletWants = map[string]string{
	"vm/overcommit_memory": "1", "vm/panic_on_oom": "0", "kernel/panic": "10", "kernel/panic_on_oops": "1",
	"kernel/keys/root_maxkeys": "1000000", "kernel/keys/root_maxbytes": "25000000",
}

// prepareKube lets a host that has the extra rootfs.Kube be a node. The kubelet and kube-proxy would change settings of the
// machine. So they see the values that they want, and can write none. It works in the new root.
func prepareKube(p plan) error {
	if _, err := os.Stat("usr/lib/cni/ptp"); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := errors.Join(bindDisk(p, "containerd"), bindDisk(p, "kubelet")); err != nil {
		return err
	}
	for _, dir := range []string{"proc/sys/vm", "proc/sys/fs", "proc/sys/kernel/keys", "sys/module"} {
		err := unix.Mount(dir, dir, "", unix.MS_BIND, "")
		if err == nil {
			err = unix.Mount("", dir, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, "")
		}
		if err := errs.Except(err, unix.ENOENT); err != nil {
			return err
		}
	}
	for name, value := range kubeletWants {
		file := filepath.Join(p.Dir, "sysctl."+strings.ReplaceAll(name, "/", "."))
		if err := errors.Join(os.WriteFile(file, []byte(value+"\n"), 0o644), errs.Except(unix.Mount(file, "proc/sys/"+name, "", unix.MS_BIND, ""), unix.ENOENT)); err != nil {
			return err
		}
	}
	return nil
}
