package pki

import (
	"crypto/x509"
	"encoding/pem"
	"strings"
	"testing"
)

func TestAPublicKeyIsImportedAsPeopleSaveIt(t *testing.T) {
	key, err := NewKey()
	if err != nil {
		t.Fatal(err)
	}
	line := Format(key.PublicKey())
	body := strings.Fields(line)[1]
	pkix, _ := x509.MarshalPKIXPublicKey(key.private.Public())
	putty := "---- BEGIN SSH2 PUBLIC KEY ----\r\nComment: \"ada's \\\r\nlaptop\"\r\n" + body[:64] + "\r\n" + body[64:] + "\r\n---- END SSH2 PUBLIC KEY ----\r\n"
	wrapped := line[:60] + "\n" + line[60:] + " ada@desk\n"
	for how, content := range map[string]string{
		"between comments":       "# Ada\n\n" + line + " ada@desk\n# since May\n",
		"with a byte-order mark": "\ufeff" + line + "\r\n",
		"in UTF-16":              "\xff\xfe" + strings.Join(strings.Split(line+"\r\n", ""), "\x00") + "\x00",
		"with a Latin-1 comment": line + " Ren\xe9",
		"from a web page":        strings.Replace(line, " ", "\u00a0", 1),
		"by PuTTY":               putty,
		"as PEM":                 string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: pkix})),
		"wrapped":                wrapped,
	} {
		if got, err := ImportPublicKey([]byte(content)); err != nil || Format(got) != line {
			t.Errorf("%s: %v", how, err)
		}
	}
	private, _ := key.PEM()
	for content, want := range map[string]string{
		string(private): "private key", "PuTTY-User-Key-File-3: ssh-ed25519\n": "private key", "": "no whole", line[:60]: "no whole",
		line + "\n" + line: "more than one", putty + putty: "more than one", wrapped + wrapped: "more than one", wrapped + line: "more than one",
	} {
		if _, err := ImportPublicKey([]byte(content)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: got %v, want %q", content, err, want)
		}
	}
}
