package link

import (
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"

	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/text"
)

// AsOperator authenticates with a user's own keys, in the same order as ssh: keyFile if it is not "", the keys of the
// agent at SSH_AUTH_SOCK, then ~/.ssh/id_*.
func AsOperator(trust pki.Trust, keyFile string) Credentials {
	c := Credentials{user: "operator", trusted: trust.Has}
	if len(trust) == 0 {
		c.err = errs.New(errs.Invalid, "the cluster's authority is not known").WithNext("set it in the configuration: it is the line that `drover cluster init` prints")
		return c
	}
	if _, c.err = personalKeys(keyFile); c.err == nil {
		c.auth = []ssh.AuthMethod{ssh.PublicKeysCallback(func() ([]ssh.Signer, error) { return personalKeys(keyFile) })}
	}
	return c
}

// personalKeys returns the keys to offer, in order and without duplicates.
func personalKeys(keyFile string) (all []ssh.Signer, err error) {
	held, agentErr := agentSigners()
	var unreadable error
	if keyFile != "" {
		first, err := fileSigner(keyFile)
		if locked := (*ssh.PassphraseMissingError)(nil); errors.As(err, &locked) && locked.PublicKey != nil {
			for _, s := range held {
				if string(s.PublicKey().Marshal()) == string(locked.PublicKey.Marshal()) {
					first, err = s, nil
				}
			}
		}
		if err != nil && !errors.Is(err, os.ErrPermission) { // a shared configuration may name its owner's key
			return nil, badKey(keyFile, err)
		}
		if err == nil {
			all = append(all, first)
		}
		unreadable = err
	}
	all = append(all, held...)
	var locked []string
	if home, err := os.UserHomeDir(); err == nil {
		files, _ := filepath.Glob(filepath.Join(home, ".ssh", "id_*")) // the pattern is valid
		for _, file := range files {
			if strings.HasSuffix(file, ".pub") {
				continue
			}
			s, err := fileSigner(file)
			if missing := (*ssh.PassphraseMissingError)(nil); errors.As(err, &missing) {
				locked = append(locked, file)
			}
			if err == nil {
				all = append(all, s)
			}
		}
	}
	switch {
	case len(all) > 0:
		return uniqueKeys(all), nil
	case unreadable != nil:
		return nil, badKey(keyFile, unreadable)
	case len(locked) > 0:
		return nil, errs.New(errs.Forbidden, "your key %s has a passphrase", locked[0]).WithNext("ssh-add %s", locked[0])
	case agentErr != nil:
		return nil, agentErr
	}
	return nil, errs.New(errs.Forbidden, "you have no SSH key to authenticate with: there is none in ~/.ssh, and no SSH agent holds one").
		WithNext("ssh-keygen -t ed25519, and have an admin list the public key: drover operator set NAME --role ROLE --key FILE; or name another key's file as identity")
}

// uniqueKeys removes duplicate keys and keeps the order.
func uniqueKeys(all []ssh.Signer) (out []ssh.Signer) {
	seen := map[string]bool{}
	for _, s := range all {
		if key := string(s.PublicKey().Marshal()); !seen[key] {
			seen[key] = true
			out = append(out, s)
		}
	}
	return out
}

func fileSigner(file string) (ssh.Signer, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, maxKeyFile))
	if err != nil {
		return nil, err
	}
	text, _ := text.Decode(content) // what is no text is no key
	if strings.HasPrefix(text, "PuTTY-User-Key-File") {
		return nil, errs.New(errs.Invalid, "it is in PuTTY's format").WithNext("puttygen %s -O private-openssh -o ~/.ssh/id_drover", file)
	}
	return ssh.ParsePrivateKey([]byte(strings.TrimSpace(text)))
}

// maxKeyFile bounds what is read of a private key's file, in bytes.
const maxKeyFile = 64 << 10

func badKey(file string, err error) error {
	var locked *ssh.PassphraseMissingError
	switch {
	case errors.As(err, &locked):
		return errs.New(errs.Invalid, "your key %s has a passphrase", file).WithNext("ssh-add %s", file)
	case errors.Is(err, os.ErrNotExist), errors.Is(err, os.ErrPermission):
		return errs.New(errs.NotFound, "read your key: %w", err)
	}
	return errs.New(errs.Invalid, "read your key %s: %w", file, err)
}

// agentSigners returns the SSH agent's keys, or none without an agent. Every listing and every signature dials the
// agent again, so no connection to it stays open.
func agentSigners() ([]ssh.Signer, error) {
	if os.Getenv("SSH_AUTH_SOCK") == "" {
		return nil, nil
	}
	var signers []ssh.Signer
	err := withAgent(func(a agent.ExtendedAgent) error {
		keys, err := a.List()
		for _, key := range keys {
			signers = append(signers, agentKey{key})
		}
		return err
	})
	return signers, err
}

func withAgent(f func(agent.ExtendedAgent) error) error {
	path := os.Getenv("SSH_AUTH_SOCK")
	if path == "" {
		return errs.New(errs.Forbidden, "no key to authenticate with: SSH_AUTH_SOCK is not set").WithNext("start ssh-agent and ssh-add your key, or name its file")
	}
	conn, err := net.Dial("unix", path)
	if err != nil {
		return errs.New(errs.Unavailable, "reach the SSH agent: %w", err)
	}
	defer conn.Close()
	err = f(agent.NewClient(conn))
	return errs.WrapAs(errs.Failed, err, "ask the SSH agent at %s", path)
}
