package accounts

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/wait"
)

// write is the new text of one file.
type write struct {
	File   int    `json:"file"`   // an index of fileNames
	Before []byte `json:"before"` // the SHA-256 sum of the text that it replaces
	Text   []byte `json:"text"`
}

func sumOf(text string) []byte {
	sum := sha256.Sum256([]byte(text))
	return sum[:]
}

// writes returns the files that were changed in memory.
func (f *files) writes() (all []write) {
	for i := range f.all {
		if text := f.all[i].format(); text != f.all[i].text {
			all = append(all, write{File: i, Before: sumOf(f.all[i].text), Text: []byte(text)})
		}
	}
	return all
}

// apply replaces a file by one with the same owner, mode and security label.
func (w write) apply(root string) error {
	path := root + "/etc/" + fileNames[w.File]
	st := unix.Stat_t{Mode: 0o644}
	if w.File == shadowFile {
		st.Mode = 0o600
	}
	if err := unix.Stat(path, &st); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return &fs.PathError{Op: "stat", Path: path, Err: err}
	}
	draftPath := path + "+" // as useradd calls it
	_ = os.Remove(draftPath)
	draft, err := os.OpenFile(draftPath, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer os.Remove(draftPath)
	label := make([]byte, 256)
	if n, err := unix.Getxattr(path, "security.selinux", label); err == nil {
		_ = unix.Setxattr(draftPath, "security.selinux", label[:n], 0) // not every file system takes one
	}
	_, err = draft.Write(w.Text)
	err = cmp.Or(err, draft.Chown(int(st.Uid), int(st.Gid)), draft.Chmod(fs.FileMode(st.Mode).Perm()), draft.Sync(), draft.Close())
	if err == nil {
		err = os.Rename(draftPath, path)
	}
	return cmp.Or(err, durable.Sync(filepath.Dir(path)))
}

// lockWithin is how long lckpwdf(3) waits.
const lockWithin = 15 * time.Second

// lockFiles takes the lock of lckpwdf(3), which useradd, passwd and vipw respect. The caller closes it.
func lockFiles(ctx context.Context, root string) (*os.File, error) {
	lock, err := os.OpenFile(root+"/etc/.pwd.lock", os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, lockWithin)
	defer cancel()
	for {
		err := unix.FcntlFlock(lock.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK})
		if err == nil {
			return lock, nil
		}
		if !errors.Is(err, unix.EAGAIN) || !wait.Sleep(ctx, 20*time.Millisecond) {
			lock.Close()
			return nil, errs.New(errs.Conflict, "lock %s: %w", lock.Name(), err).WithNext("end the program that edits the accounts there, such as vipw, and try again")
		}
	}
}
