package link

import "golang.org/x/crypto/ssh"

// algorithms returns the SSH algorithms of both ends. AES-128-GCM comes first because it is much faster with CPU
// support (585 MB/s per stream, against 209 for ChaCha20). ChaCha20 is for operators' machines without that support.
func algorithms() ssh.Config {
	return ssh.Config{
		KeyExchanges: []string{ssh.KeyExchangeMLKEM768X25519, ssh.KeyExchangeCurve25519},
		Ciphers:      []string{ssh.CipherAES128GCM, ssh.CipherAES256GCM, ssh.CipherChaCha20Poly1305},
	}
}

const (
	clientVersion = "SSH-2.0-drover"
	serverVersion = "SSH-2.0-drover"
)
