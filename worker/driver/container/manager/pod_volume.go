package manager

import (
	"os"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// PodVolume is a mounted PersistentVolume that a move copies from or to. drover never removes its files.
type PodVolume struct {
	Name string `json:"name"` // in the pod
	Dir  string `json:"dir"`
	// Device and Inode identify the volume's top directory.
	Device uint64 `json:"device"`
	Inode  uint64 `json:"inode"`
}

// NewPodVolume describes the volume that is in dir now.
func NewPodVolume(name, dir string) (PodVolume, error) {
	var st unix.Stat_t
	err := unix.Stat(dir, &st)
	return PodVolume{name, dir, st.Dev, st.Ino}, errs.WrapAs(errs.Failed, err, "look at volume %s in %s", name, dir)
}

// Open opens the volume's top directory. It fails if the volume was unmounted, so that its bare mount point is neither
// copied nor written to.
func (v PodVolume) Open() (*os.File, error) {
	dir, err := os.OpenFile(v.Dir, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, errs.New(errs.Failed, "open volume %s: %w", v.Name, err)
	}
	var st unix.Stat_t
	if unix.Fstat(int(dir.Fd()), &st) != nil || st.Dev != v.Device || st.Ino != v.Inode {
		dir.Close()
		return nil, errs.New(errs.Conflict, "volume %s is no longer mounted at %s", v.Name, v.Dir).WithNext("see `kubectl describe pod`")
	}
	return dir, nil
}
