package pki

import (
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"regexp"
	"strings"

	"golang.org/x/crypto/ssh"

	"drover/internal/errs"
	"drover/internal/text"
)

// ImportPublicKey reads a public key as people save it: in authorized_keys form, also if a mail program has wrapped
// it, in the form of RFC 4716 that PuTTY writes, or as PEM. Its errors never quote the content, which may be secret.
func ImportPublicKey(content []byte) (ssh.PublicKey, error) {
	text, ok := text.Decode(content)
	if !ok { // the comment may be in any encoding
		text = strings.ToValidUTF8(string(content), "?")
	}
	text = strings.TrimSpace(strings.ReplaceAll(text, "\u00a0", " "))
	switch {
	case strings.Contains(text, "PRIVATE KEY"):
		return nil, errs.New(errs.Invalid, "it is a private key").WithNext("keep it to yourself, and use the file that ends in .pub")
	case strings.HasPrefix(text, "PuTTY-User-Key-File"):
		return nil, errs.New(errs.Invalid, "it is a private key").WithNext(`keep it to yourself, and use the file from PuTTYgen's "Save public key"`)
	case len(keyStart.FindAllStringIndex(text, 2)) > 1:
		return nil, errs.New(errs.Invalid, "it holds more than one key").WithNext("give one key for each operator")
	}
	for _, read := range []func(string) ssh.PublicKey{fromLine, fromRFC4716, fromPEM, fromWrapped} {
		if key := read(text); key != nil {
			return ParsePublicKey(Format(key))
		}
	}
	return nil, errs.New(errs.Invalid, "it holds no whole public key").
		WithNext("a key is one line such as `ssh-ed25519 AAAA…`, which `ssh-keygen -y -f PRIVATE-KEY` prints")
}

// keyStart matches where a key begins, in any of the forms, unless it is commented out.
var keyStart = regexp.MustCompile(`(?m)^[^#\n]*?(?:--+ ?BEGIN |(?:ssh|ecdsa)-\S+\s+AAAA)`)

func fromLine(text string) ssh.PublicKey {
	key, _, _, _, _ := ssh.ParseAuthorizedKey([]byte(text)) // nil if it has none
	return key
}

func fromRFC4716(text string) ssh.PublicKey {
	_, text, _ = strings.Cut(text, "---- BEGIN SSH2 PUBLIC KEY ----")
	text, _, _ = strings.Cut(text, "---- END SSH2 PUBLIC KEY ----")
	var body strings.Builder
	continued := false
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if !continued && !strings.Contains(line, ":") { // else it is a header
			body.WriteString(line)
		}
		continued = strings.HasSuffix(line, `\`)
	}
	return fromBase64(body.String())
}

func fromPEM(text string) ssh.PublicKey {
	block, _ := pem.Decode([]byte(text))
	if block == nil {
		return nil
	}
	raw, err := x509.ParsePKIXPublicKey(block.Bytes)
	if err != nil {
		if raw, err = x509.ParsePKCS1PublicKey(block.Bytes); err != nil {
			return nil
		}
	}
	key, _ := ssh.NewPublicKey(raw) // nil for a type that SSH lacks
	return key
}

// fromWrapped joins the words after the key's type until they are a key.
func fromWrapped(text string) ssh.PublicKey {
	const maxLines = 100
	words := strings.Fields(text)
	for n := 2; n <= min(len(words), maxLines); n++ {
		if key := fromBase64(strings.Join(words[1:n], "")); key != nil && key.Type() == words[0] {
			return key
		}
	}
	return nil
}

func fromBase64(text string) ssh.PublicKey {
	wire, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil
	}
	key, _ := ssh.ParsePublicKey(wire) // nil if it is none
	return key
}
