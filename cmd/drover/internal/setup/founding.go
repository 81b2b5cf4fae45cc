// Package setup writes the files that make a machine a member: it founds a cluster, joins one, and stores the
// authority's keys. It starts no daemon.
//
// Start with Cluster and Member.
package setup

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"drover/configs"
	"drover/coordinator/api"
	"drover/internal/crypto/pki"
	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/linux/fstab"
	"drover/internal/model/workload"
)

// Founding is the data that the first coordinator puts into the record at its first start.
type Founding struct {
	Cluster  string       `json:"cluster"`
	Operator api.Operator `json:"operator"`
}

// ReadFounding returns the initial data that the first coordinator must put into the record, or nil if there is none.
func ReadFounding(file string) (*Founding, error) {
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, errs.New(errs.Failed, "read what the cluster is founded with: %w", err)
	}
	var f Founding
	if err := json.Unmarshal(text, &f); err != nil {
		return nil, errs.New(errs.Invalid, "%s is torn: %w", file, err).WithNext("make the cluster again in an empty --state-dir")
	}
	return &f, nil
}

// Cluster is what `drover cluster init` and `drover dev` make.
type Cluster struct {
	Name        string
	Coordinator configs.Coordinator
	File        string // the coordinator's configuration to write, "" for none
	Operator    string // the first administrator's name
	Key         string // file of their public key, "" for a new key pair
	ClientDir   string // for client.yaml, and a new key pair
	RecoveryKey string // as for the function RecoveryKey, "" for none
	By          string // who writes it, for the files' first line
}

// ClientFile returns the path of the administrator's configuration.
func (n Cluster) ClientFile() string { return filepath.Join(n.ClientDir, "client.yaml") }

func (n Cluster) keyFile() string { return filepath.Join(n.ClientDir, "operator.key") }

// Create writes the files for the first coordinator and its administrator. It overwrites nothing, and removes what it
// created if it fails.
func (n Cluster) Create() (authority string, err error) {
	if err := n.check(); err != nil {
		return "", err
	}
	made := &undo{}
	defer func() {
		if err != nil {
			made.run()
		}
	}()
	if err := made.directory(n.Coordinator.StateDir); err != nil {
		return "", err
	}
	ca, err := pki.NewAuthority()
	if err != nil {
		return "", err
	}
	identity, err := ca.NewIdentity(pki.Coordinator(n.Coordinator.HostName()), pki.MemberLife)
	if err != nil {
		return "", err
	}
	made.add(n.Coordinator.AuthorityFile())
	if err := ca.Save(n.Coordinator.AuthorityFile()); err != nil {
		return "", err
	}
	made.add(n.Coordinator.IdentityDir())
	if err := identity.Save(n.Coordinator.IdentityDir()); err != nil {
		return "", err
	}
	authority = pki.Format(ca.PublicKey())
	public, private, err := n.operatorKey(made)
	if err != nil {
		return "", err
	}
	made.add(n.Coordinator.FoundingFile())
	f := Founding{n.Name, api.Operator{Name: n.Operator, Key: public, Role: pki.LevelAdmin}}
	if err := writeJSON(n.Coordinator.FoundingFile(), f); err != nil {
		return "", err
	}
	if err := errors.Join(n.recoveryKey(made), n.coordinatorConfig(made)); err != nil {
		return "", err
	}
	return authority, n.clientConfig(made, authority, private)
}

// check refuses existing files and invalid settings before anything is written.
func (n Cluster) check() error {
	if err := workload.ValidName("cluster", n.Name); err != nil {
		return err
	}
	if n.Coordinator.HostName() == "" {
		return errs.New(errs.Invalid, "this machine's host name cannot name a coordinator").WithNext("choose one with --name")
	}
	if err := pki.ValidName(n.Operator); err != nil {
		return errs.New(errs.Invalid, "the first administrator: %w", err)
	}
	if err := fstab.Check(n.Coordinator.StateDir); err != nil {
		return err
	}
	for _, file := range []string{n.Coordinator.AuthorityFile(), n.Coordinator.IdentityDir(), n.File, n.ClientFile()} {
		if file == "" {
			continue
		}
		if _, err := os.Lstat(file); err == nil {
			return errs.New(errs.Conflict, "%s exists already: nothing is overwritten", file).
				WithNext("choose other places with --state-dir, --config and --client-dir, or move it away")
		} else if !errors.Is(err, fs.ErrNotExist) {
			return errs.New(errs.Failed, "look at %s: %w", file, err)
		}
	}
	return nil
}

// operatorKey returns the administrator's public key, and the private key's file if it generated the pair.
func (n Cluster) operatorKey(made *undo) (public, privateFile string, err error) {
	if n.Key != "" {
		public, err := ReadPublicKey(n.Key)
		return public, "", err
	}
	key, err := pki.NewKey()
	if err != nil {
		return "", "", err
	}
	pem, err := key.PEM()
	if err != nil {
		return "", "", err
	}
	if err := made.directory(n.ClientDir); err != nil {
		return "", "", err
	}
	return pki.Format(key.PublicKey()), n.keyFile(), made.wrote(n.keyFile(), writeNew(n.keyFile(), pem))
}

func (n Cluster) coordinatorConfig(made *undo) error {
	if n.File == "" {
		return nil
	}
	cfg := n.Coordinator
	cfg.Name, cfg.Advertise = cfg.HostName(), cfg.Address()
	return made.wrote(n.File, configs.Write(n.File, n.By, &cfg))
}

func (n Cluster) clientConfig(made *undo, authority, keyFile string) error {
	client := configs.DefaultClient()
	client.Coordinators = []string{n.Coordinator.Address()}
	client.Authority, client.Identity = authority, keyFile
	return made.wrote(n.ClientFile(), configs.Write(n.ClientFile(), n.By, &client))
}

// ReadPublicKey parses a public key, given as a file name or as text.
func ReadPublicKey(fileOrText string) (string, error) {
	key, textErr := pki.ImportPublicKey([]byte(fileOrText))
	if textErr == nil {
		return pki.Format(key), nil
	}
	f, err := os.Open(fileOrText)
	switch {
	case err != nil && strings.Contains(fileOrText, "\n"): // not a file's name, and perhaps a secret
		return "", errs.New(errs.Invalid, "the text given as a public key: %w", textErr)
	case err != nil:
		return "", errs.New(errs.NotFound, "%.100q is neither a public key nor the file of one: %w", fileOrText, errors.Unwrap(err)).
			WithNext("use a file as ~/.ssh/id_ed25519.pub")
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, maxKeyFile))
	if err == nil {
		key, err = pki.ImportPublicKey(content)
	}
	if err != nil {
		return "", errs.New(errs.Invalid, "public key %s: %w", fileOrText, err)
	}
	return pki.Format(key), nil
}

// maxKeyFile bounds what is read of a public key's file, in bytes.
const maxKeyFile = 64 << 10

// undo records created paths, so that they can be removed after a failure.
type undo struct{ paths []string }

func (u *undo) add(path string) { u.paths = append(u.paths, path) }

// wrote records a new file, unless writing it has failed with err.
func (u *undo) wrote(path string, err error) error {
	if err == nil {
		u.add(path)
	}
	return err
}

func (u *undo) run() {
	for i := len(u.paths) - 1; i >= 0; i-- {
		os.RemoveAll(u.paths[i])
	}
}

// directory creates a directory with mode 0700, and records it if it is new.
func (u *undo) directory(dir string) error {
	if _, err := os.Lstat(dir); errors.Is(err, fs.ErrNotExist) {
		u.add(dir)
	}
	return errs.WrapAs(errs.Failed, os.MkdirAll(dir, 0o700), "make directory")
}

func writeJSON(file string, v any) error {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return errs.New(errs.Failed, "encode %s: %w", file, err)
	}
	return writeNew(file, append(b, '\n'))
}

// writeNew writes a secret to a file that must not exist, and syncs it to disk.
func writeNew(file string, data []byte) error {
	return errs.WrapAs(errs.Failed, durable.Create(file, data), "write %s", file)
}
