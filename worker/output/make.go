package output

import (
	"os"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/worker/host/accounts"
)

// Make creates the stdout and stderr files in dir. The command's user owns them, so that it can reopen /dev/stdout.
func Make(dir string, s workload.Spec) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return errs.New(errs.Failed, "make the output directory of service %s: %w", s.Name, err)
	}
	uid, gid, err := accounts.NumericIDs(s.User)
	if err != nil {
		return err
	}
	if s.User == "" { // keep the owner: an image may have chosen the user
		uid, gid = -1, -1
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return errs.New(errs.Failed, "open the output directory of service %s: %w", s.Name, err)
	}
	defer root.Close()
	for _, name := range []string{"stdout", "stderr"} {
		f, err := openOutput(root, name, os.O_CREATE|os.O_WRONLY)
		if err != nil {
			return errs.New(errs.KindOf(err), "make the output files of service %s: %w", s.Name, err).WithNext("look at it, and move it away")
		}
		err = f.Chown(uid, gid)
		f.Close()
		if err != nil {
			return err
		}
	}
	return os.Chown(dir, uid, gid)
}
