package year

import (
	"crypto/ed25519"
	"encoding/pem"
	"errors"
	"os"

	"golang.org/x/crypto/ssh"
)

// moverKey belongs to a colleague who may move workloads, and may not end them.
const moverKey = "/root/mover.key"

func (w *world) equipMover() error {
	public, private, _ := ed25519.GenerateKey(nil)
	listed, _ := ssh.NewPublicKey(public)
	block, err := ssh.MarshalPrivateKey(private, "")
	if err != nil {
		return err
	}
	return errors.Join(os.WriteFile(w.desk.Path(moverKey), pem.EncodeToMemory(block), 0o600),
		os.WriteFile(w.desk.Path(moverKey+".pub"), ssh.MarshalAuthorizedKey(listed), 0o644))
}

// asMover types a command with the mover's key. It gives the role first, because the cluster may be a new one.
func (w *world) asMover(args []string) {
	if w.do("operator", "set", "mover", "--role", "mover", "--key", moverKey+".pub").ok() {
		w.do(append(args, "--identity", moverKey)...)
	}
}
