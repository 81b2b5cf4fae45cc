package main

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
	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/pki"
	"drover/internal/workload"
)

// founding is the data that the first coordinator puts into the record at its first start.
type founding struct {
	Cluster  string       `json:"cluster"`
	Operator api.Operator `json:"operator"`
}

// newCluster is what `drover cluster init` and `drover dev` make.
type newCluster struct {
	name        string
	coordinator configs.Coordinator
	file        string // the coordinator's configuration to write, "" for none
	operator    string // the first administrator's name
	key         string // file of their public key, "" for a new key pair
	clientDir   string // for client.yaml, and a new key pair
	by          string // who writes it, for the files' first line
}

func (n newCluster) clientFile() string { return filepath.Join(n.clientDir, "client.yaml") }
func (n newCluster) keyFile() string    { return filepath.Join(n.clientDir, "operator.key") }

// make writes the files for the first coordinator and its administrator. It overwrites nothing, and removes what it
// created if it fails.
func (n newCluster) make() (authority string, err error) {
	if err := n.check(); err != nil {
		return "", err
	}
	made := &undo{}
	defer func() {
		if err != nil {
			made.run()
		}
	}()
	if err := made.directory(n.coordinator.StateDir); err != nil {
		return "", err
	}
	ca, err := pki.NewAuthority()
	if err != nil {
		return "", err
	}
	identity, err := ca.NewIdentity(pki.Coordinator(n.coordinator.HostName()), pki.MemberLife)
	if err != nil {
		return "", err
	}
	made.add(n.coordinator.AuthorityFile())
	if err := ca.Save(n.coordinator.AuthorityFile()); err != nil {
		return "", err
	}
	made.add(n.coordinator.IdentityDir())
	if err := identity.Save(n.coordinator.IdentityDir()); err != nil {
		return "", err
	}
	authority = pki.Format(ca.PublicKey())
	public, private, err := n.operatorKey(made)
	if err != nil {
		return "", err
	}
	made.add(n.coordinator.FoundingFile())
	f := founding{n.name, api.Operator{Name: n.operator, Key: public, Role: pki.LevelAdmin}}
	if err := writeJSON(n.coordinator.FoundingFile(), f); err != nil {
		return "", err
	}
	return authority, n.configurations(made, authority, private)
}

// check refuses existing files and invalid settings before anything is written.
func (n newCluster) check() error {
	if err := workload.ValidName("cluster", n.name); err != nil {
		return err
	}
	if n.coordinator.HostName() == "" {
		return errs.New(errs.Invalid, "this machine's host name cannot name a coordinator").WithNext("choose one with --name")
	}
	if err := pki.ValidName(n.operator); err != nil {
		return errs.New(errs.Invalid, "the first administrator: %w", err)
	}
	for _, file := range []string{n.coordinator.AuthorityFile(), n.coordinator.IdentityDir(), n.file, n.clientFile()} {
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
func (n newCluster) operatorKey(made *undo) (public, privateFile string, err error) {
	if n.key != "" {
		public, err := publicKey(n.key)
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
	if err := made.directory(n.clientDir); err != nil {
		return "", "", err
	}
	made.add(n.keyFile())
	return pki.Format(key.PublicKey()), n.keyFile(), writeNew(n.keyFile(), pem)
}

func (n newCluster) configurations(made *undo, authority, keyFile string) error {
	if n.file != "" {
		cfg := n.coordinator
		cfg.Name, cfg.Advertise = cfg.HostName(), cfg.Address()
		if err := configs.Write(n.file, n.by, &cfg); err != nil {
			return err
		}
		made.add(n.file)
	}
	client := configs.DefaultClient()
	client.Coordinators = []string{n.coordinator.Address()}
	client.Authority, client.Identity = authority, keyFile
	if err := configs.Write(n.clientFile(), n.by, &client); err != nil {
		return err
	}
	return nil
}

// publicKey parses a public key, given as a file name or as text.
func publicKey(fileOrText string) (string, error) {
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
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return errs.New(errs.Failed, "make directory: %w", err)
	}
	return nil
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
	if err := durable.Create(file, data); err != nil {
		return errs.New(errs.Failed, "write %s: %w", file, err)
	}
	return nil
}
