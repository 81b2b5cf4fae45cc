package criu

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"drover/engine"
	"drover/internal/linux/osfile"
	"drover/internal/linux/sysv"
)

// creatorsImage lists the semaphore sets and System V message queues that CRIU would not make as they were: it makes all
// as root, and as if nobody had used them.
const creatorsImage = "drover-creators.img"

// saveCreators writes creatorsImage for a frozen tree, if CRIU has dumped semaphore sets or System V message queues.
func saveCreators(root int, images string) error {
	entries, err := os.ReadDir(images)
	if err != nil || !slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		return strings.HasPrefix(e.Name(), "ipcns-sem-") || strings.HasPrefix(e.Name(), "ipcns-msg-")
	}) {
		return err
	}
	var all []sysv.Object
	if err := sysv.In(root, func() (err error) { all, err = sysv.Objects(sysv.Semaphores, sysv.Messages); return err }); err != nil {
		return err
	}
	return saveList(images, creatorsImage, slices.DeleteFunc(all, func(o sysv.Object) bool { return o.CUID == 0 && o.CGID == 0 && !o.Used }))
}

// saveList writes one of drover's own images, unless it would be empty. It removes that of an earlier attempt.
func saveList[T any](images, name string, list []T) error {
	path := filepath.Join(images, name)
	if err := os.Remove(path); len(list) == 0 && (err == nil || errors.Is(err, fs.ErrNotExist)) {
		return nil
	}
	text, err := json.Marshal(list)
	if err != nil {
		return err
	}
	return os.WriteFile(path, text, 0o600)
}

// loadList reads what saveList has written.
func loadList[T any](images, name string) (list []T, err error) {
	const most = 1 << 30
	f, err := osfile.OpenPlain(filepath.Join(images, name), os.O_RDONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if json.NewDecoder(io.LimitReader(f, most)).Decode(&list) != nil {
		return nil, fmt.Errorf("image %s: it cannot be read: %w", name, engine.ErrBadImage)
	}
	return list, nil
}
