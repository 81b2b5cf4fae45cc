package image

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
)

// confinementImage holds a Confinement. drover adds it to the images, and CRIU ignores it.
const confinementImage = "drover-confinement.img"

// idOfUsers is a field of a task_kobj_ids_entry (images/core.proto).
const idOfUsers = 10

// Confinement is the part of a service's sandbox that CRIU's images do not describe.
type Confinement struct {
	// DenyWriteExec has the flags of the root's PR_SET_MDWE.
	DenyWriteExec int `json:"deny_write_exec,omitempty"`
	// Users is the tree's user namespace, nil if that is its host's.
	Users *Users `json:"users,omitempty"`
	// Outside has the paths of files that the service manager has opened for the tree before it made the sandbox, by
	// their ExternalFile. They are bytes because a path need not be text.
	Outside map[string][]byte `json:"outside,omitempty"`
	// HostPids maps pids as the source host saw them to the pids in the images. It is set if the tree had a pid
	// namespace that the images do not describe. Pid files contain the host's pids.
	HostPids map[int]int `json:"host_pids,omitempty"`
}

// Users describes a user namespace.
type Users struct {
	Maps   string   `json:"maps"`             // the words of uid_map and gid_map
	Groups []uint32 `json:"groups,omitempty"` // the tree's supplementary ones, by the host's numbers
}

// WriteConfinement adds c to the images in dir. It also rewrites the images to say that the tree was in CRIU's user
// namespace, and to reopen the devices in c.Outside by their paths, because every sandbox has these devices.
func WriteConfinement(dir string, c Confinement) error {
	devices, outside := map[string]string{}, map[string][]byte{}
	for key, path := range c.Outside {
		if strings.HasPrefix(string(path), "/dev/") {
			devices[key] = string(path)
		} else {
			outside[key] = path
		}
	}
	c.Outside = outside
	text, err := json.Marshal(c)
	if err == nil && len(devices) > 0 {
		err = reopenByPath(dir, devices)
	}
	if err == nil && c.Users != nil {
		err = shareUsers(dir)
	}
	if err != nil {
		return err
	}
	return replace(filepath.Join(dir, confinementImage), text)
}

// ReadConfinement returns the Confinement stored with the images in dir, or the zero value if there is none.
func ReadConfinement(dir string) (c Confinement, err error) {
	text, err := os.ReadFile(filepath.Join(dir, confinementImage))
	switch {
	case errors.Is(err, os.ErrNotExist):
		return c, nil
	case err == nil && json.Unmarshal(text, &c) != nil:
		return c, bad(confinementImage, "it cannot be read")
	}
	return c, err
}

// reopenByPath turns external files into ordinary ones.
func reopenByPath(dir string, paths map[string]string) error {
	files, err := rewriteFiles(dir, nil, func(record []byte) ([]byte, error) {
		f, _ := parse(record)
		if to, listed := paths[f.text(6)]; listed {
			record = withNumber(withNumber(withText(record, 6, to), 9, 0), 7, protowire.EncodeZigZag(-1))
		}
		return record, nil
	})
	if err != nil {
		return err
	}
	return replace(filepath.Join(dir, filesImage), files)
}

// shareUsers gives all processes the id of CRIU's own user namespace.
func shareUsers(dir string) error {
	const inventory, rootIDs = "inventory.img", 3
	var own uint64
	err := eachRecord(dir, inventory, magicInventory, func(b []byte) error {
		entry, _ := parse(b)
		ids, _ := entry.message(rootIDs)
		if own = ids.number(idOfUsers); own == 0 {
			return bad(inventory, "it does not record CRIU's own user namespace")
		}
		return nil
	})
	tasks, unread := ReadTasks(dir)
	if err = errors.Join(err, unread); err != nil {
		return err
	}
	for _, t := range tasks {
		name, out := fmt.Sprintf("ids-%d.img", t.Pid), imageHead(perProcess["ids"])
		if _, err := os.Stat(filepath.Join(dir, name)); err != nil && t.State == Zombie {
			continue
		}
		err := eachRecord(dir, name, perProcess["ids"], func(b []byte) error {
			out = withRecord(out, withNumber(b, idOfUsers, own))
			return nil
		})
		if err == nil {
			err = replace(filepath.Join(dir, name), out)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
