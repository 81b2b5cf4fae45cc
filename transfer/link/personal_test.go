package link_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"

	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/transfer/link"
	"drover/transfer/link/linkserver"
)

// agentWith starts an SSH agent that holds these keys.
func agentWith(t *testing.T, keys ...ed25519.PrivateKey) {
	t.Helper()
	ring := agent.NewKeyring()
	for _, k := range keys {
		if err := ring.Add(agent.AddedKey{PrivateKey: k}); err != nil {
			t.Fatal(err)
		}
	}
	sock := filepath.Join(t.TempDir(), "agent")
	l, err := net.Listen("unix", sock)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go func() { defer conn.Close(); agent.ServeAgent(ring, conn) }()
		}
	}()
	t.Setenv("SSH_AUTH_SOCK", sock)
}

// written writes a private key to a file, with a passphrase unless it is "".
func written(t *testing.T, file string, k ed25519.PrivateKey, passphrase string) string {
	t.Helper()
	block, err := ssh.MarshalPrivateKey(k, "")
	if passphrase != "" {
		block, err = ssh.MarshalPrivateKeyWithPassphrase(k, "", []byte(passphrase))
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, pem.EncodeToMemory(block), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestPeoplesKeysAreFoundAsSSHFindsThem(t *testing.T) {
	var keys []ed25519.PrivateKey
	for range 9 {
		_, k, err := ed25519.GenerateKey(rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		keys = append(keys, k)
	}
	mine := keys[8]
	signer, err := ssh.NewSignerFromKey(mine)
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		set  func(t *testing.T, home string) (identity string)
		kind errs.Kind // 0: she is let in
		next string
	}{
		"in ~/.ssh":             {func(t *testing.T, home string) string { written(t, home+"/.ssh/id_work", mine, ""); return "" }, 0, ""},
		"the ninth of an agent": {func(t *testing.T, _ string) string { agentWith(t, keys...); return "" }, 0, ""},
		"configured, beside an agent of others": {func(t *testing.T, home string) string {
			agentWith(t, keys[:8]...)
			return written(t, home+"/key", mine, "")
		}, 0, ""},
		"configured with a passphrase, and in the agent": {func(t *testing.T, home string) string {
			agentWith(t, mine)
			return written(t, home+"/key", mine, "secret")
		}, 0, ""},
		"with a passphrase":     {func(t *testing.T, home string) string { written(t, home+"/.ssh/id_ed25519", mine, "secret"); return "" }, errs.Forbidden, "ssh-add "},
		"none":                  {func(*testing.T, string) string { return "" }, errs.Forbidden, "ssh-keygen"},
		"configured, not there": {func(_ *testing.T, home string) string { return home + "/key" }, errs.NotFound, ""},
	} {
		t.Run(name, func(t *testing.T) {
			home := t.TempDir()
			if err := os.Mkdir(home+"/.ssh", 0o700); err != nil {
				t.Fatal(err)
			}
			t.Setenv("HOME", home)
			t.Setenv("SSH_AUTH_SOCK", "")
			identity := c.set(t, home)
			cl := newCluster(t)
			s, _ := cl.serve(pki.Coordinator("c1"), linkserver.Options{Keys: func(k ssh.PublicKey) (pki.Principal, bool) {
				return pki.Principal{Role: pki.RoleOperator, Name: "alice", Level: pki.LevelViewer}, string(k.Marshal()) == string(signer.PublicKey().Marshal())
			}})
			go echo(s.Listener(link.ChannelAPI, all))
			conn, err := cl.pool(link.AsOperator(cl.authority.Trust(), identity)).Open(t.Context(), "c1:1", "coordinator", link.ChannelAPI)
			if c.kind != 0 {
				if errs.KindOf(err) != c.kind || !strings.Contains(errs.NextOf(err), c.next) {
					t.Errorf("%v → %s", err, errs.NextOf(err))
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			exchange(t, conn, "hello")
		})
	}
}
