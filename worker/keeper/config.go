package keeper

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"

	"drover/internal/errs"
)

// Config describes a keeper's tree. It is stored in the keeper's directory, so that another keeper can take over after
// a crash.
type Config struct {
	Workload string `json:"workload"`
	Cgroup   string `json:"cgroup"` // absolute; the tree and nothing else is in it
	// Rootfs is the directory that becomes the tree's "/", "" for a tree in its host's own mount namespace. With it the
	// keeper has a mount namespace of its own, in which Rootfs is mounted at Root().
	Rootfs string `json:"rootfs,omitempty"`
	// Names is the path of the network namespace in which the keeper forwards DNS queries, or "" for none.
	Names string `json:"names,omitempty"`
	// Cluster is the file with the names of the workloads in cluster networks, if the tree is one of them.
	Cluster string `json:"cluster,omitempty"`
	CRIU    string `json:"criu,omitempty"` // path of criu, "" looks in PATH
	Debug   bool   `json:"debug,omitempty"`
	// Apart gives the keeper IPC and UTS namespaces of its own, and keeps it and its tree from signalling others.
	Apart bool `json:"apart,omitempty"`
	// OwnPids says that the tree gets a pid namespace, which already keeps it from signalling other processes.
	OwnPids bool `json:"own_pids,omitempty"`
}

// Dir is a keeper's run directory, with mode 0700.
type Dir string

// Root returns the mount point of the tree's root in the keeper's mount namespace.
func (d Dir) Root() string { return filepath.Join(string(d), "root") }

// Log returns the path of the keeper's log.
func (d Dir) Log() string { return filepath.Join(string(d), "log") }

func (d Dir) config() string { return filepath.Join(string(d), "config.json") }
func (d Dir) socket() string { return filepath.Join(string(d), "socket") }
func (d Dir) state() string  { return filepath.Join(string(d), "state.json") }

// dump returns the path of a link to the last dump's images. It exists while that dump may need undoing; see
// Client.Undo.
func (d Dir) dump() string { return filepath.Join(string(d), "dump") }

// holder returns the path of a link whose target is the id of the move that has made the last dump; see dump_owner.go.
func (d Dir) holder() string { return filepath.Join(string(d), "holder") }

// lock returns the path of the file that the living keeper locks, which allows one keeper per directory.
func (d Dir) lock() string { return filepath.Join(string(d), "lock") }

// filling returns the path of the filler's progress file. The filler also locks the file at fillLock while it lives,
// and writes its heartbeat (see pulse) into the locked file.
func (d Dir) filling() string  { return filepath.Join(string(d), "filling.json") }
func (d Dir) fillLock() string { return filepath.Join(string(d), "filling.lock") }

// writeJSON replaces a file atomically.
func writeJSON(path string, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	tmp := path + ".new"
	if err := os.WriteFile(tmp, b, 0o600); err != nil {
		return errs.New(errs.Failed, "write %s: %w", path, err)
	}
	return os.Rename(tmp, path)
}

// readJSON reads a file of at most 1 MiB.
func readJSON(path string, v any) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if len(b) > 1<<20 {
		return errors.New(path + " is larger than 1 MiB")
	}
	err = json.Unmarshal(b, v)
	return errs.WrapAs(errs.Failed, err, "read %s", path)
}
