package setup

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"drover/coordinator/api"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/linux/fstab"
)

// Restoration is a coordinator that is made from a backup.
type Restoration struct {
	Cluster         // its File is "" if the configuration exists, and its ClientDir if the admin has one
	Identity        *pki.Identity
	Authority, Next *pki.Authority
}

// Check refuses a state directory that another coordinator has used.
func (r Restoration) Check() error {
	if r.Coordinator.HostName() == "" {
		return errs.New(errs.Invalid, "this machine's host name cannot name a coordinator").WithNext("choose one with --name")
	}
	if err := pki.ValidName(r.Operator); err != nil {
		return errs.New(errs.Invalid, "the administrator: %w", err)
	}
	dir := r.Coordinator.StateDir
	if err := fstab.Check(dir); err != nil {
		return err
	}
	for _, file := range []string{r.Coordinator.AuthorityFile(), r.Coordinator.IdentityDir(), filepath.Join(dir, "record")} {
		if _, err := os.Lstat(file); err == nil {
			return errs.New(errs.Conflict, "%s exists already: nothing is overwritten", file).
				WithNext("if its record is intact, use drover cluster rebuild; else stop the coordinator and move %s away", dir)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return errs.New(errs.Failed, "look at %s: %w", file, err)
		}
	}
	return nil
}

// Create writes the coordinator's files, and has record write the rest. admin is nil unless it has made a client's
// configuration. If anything fails, it removes what it created.
func (r Restoration) Create(record func(admin *api.Operator) error) (err error) {
	made := &undo{}
	defer func() {
		if err != nil {
			made.run()
		}
	}()
	if err := made.directory(r.Coordinator.StateDir); err != nil {
		return err
	}
	made.add(r.Coordinator.AuthorityFile())
	made.add(r.Coordinator.AuthorityFile() + nextSuffix)
	made.add(r.Coordinator.IdentityDir())
	if err := errors.Join(SaveAuthorities(r.Coordinator.AuthorityFile(), r.Authority, r.Next), r.Identity.Save(r.Coordinator.IdentityDir())); err != nil {
		return err
	}
	if err := r.coordinatorConfig(made); err != nil {
		return err
	}
	if r.ClientDir == "" {
		return record(nil)
	}
	public, private, err := r.operatorKey(made)
	if err == nil {
		err = r.clientConfig(made, strings.Join(r.Identity.Trust.Lines(), "\n"), private)
	}
	if err != nil {
		return err
	}
	return record(&api.Operator{Name: r.Operator, Key: public, Role: pki.LevelAdmin})
}
