package channel

import (
	"strconv"

	"golang.org/x/crypto/ssh"
)

// Algorithms returns the SSH algorithms of both ends. AES-128-GCM comes first because it is much faster with CPU
// support (585 MB/s per stream, against 209 for ChaCha20). ChaCha20 is for operators' machines without that support.
func Algorithms() ssh.Config {
	return ssh.Config{
		KeyExchanges: []string{ssh.KeyExchangeMLKEM768X25519, ssh.KeyExchangeCurve25519},
		Ciphers:      []string{ssh.CipherAES128GCM, ssh.CipherAES256GCM, ssh.CipherChaCha20Poly1305},
	}
}

// Version is what both ends announce.
const Version = "SSH-2.0-drover"

// JoinUser is the SSH user whose password is a token's secret.
const JoinUser = "join"

// QuoteShort truncates and quotes a peer's text for use in a message.
func QuoteShort(s string) string {
	if len(s) > 40 {
		s = s[:40] + "…"
	}
	return strconv.Quote(s)
}
