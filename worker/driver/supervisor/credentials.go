package supervisor

import (
	"bytes"
	"encoding/base64"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Credential is a secret that systemd hands to a service at each start (systemd.exec(5)).
type Credential struct {
	Name string
	// Path is the file or directory that it is read from, or "" if the unit has it.
	Path string
	// Sealed says that it is encrypted with a key of this host, or of its TPM, which no other host has.
	Sealed bool
}

// IsPortable reports whether another host could start the service with a copy of the credential's file.
func (c Credential) IsPortable() bool { return !c.Sealed && !strings.HasPrefix(c.Path, "/run/") }

// credentialStores are searched, in this order, for a credential that has no absolute path. Encrypted ones are first
// searched for in the same names with ".encrypted".
var credentialStores = []string{"/etc/credstore", "/run/credstore", "/usr/local/lib/credstore", "/usr/lib/credstore"}

const encryptedStore = ".encrypted"

// credentialsOf returns the credentials that a service's next start would find.
func credentialsOf(service map[string]any) (all []Credential) {
	pairs := func(setting string) [][]any { list, _ := service[setting].([][]any); return list } // name, and path or value
	for _, setting := range []string{"LoadCredential", "LoadCredentialEncrypted"} {
		isEncrypted := setting == "LoadCredentialEncrypted"
		for _, pair := range pairs(setting) {
			name, _ := pair[0].(string)
			source, _ := pair[1].(string)
			if path := findCredential(source, isEncrypted); path != "" {
				all = append(all, Credential{name, path, isEncrypted && isSealedFile(path)})
			}
		}
	}
	for _, pair := range pairs("SetCredentialEncrypted") {
		name, _ := pair[0].(string)
		if value, _ := pair[1].([]byte); isSealed(value) {
			all = append(all, Credential{Name: name, Sealed: true})
		}
	}
	patterns, _ := service["ImportCredential"].([]string)
	for _, pattern := range patterns {
		all = append(all, importedCredentials(pattern)...)
	}
	return all
}

// findCredential returns the file that systemd would read for a source, or "" if there is none.
func findCredential(source string, isEncrypted bool) string {
	var paths []string
	for _, store := range credentialStores {
		if isEncrypted {
			paths = append(paths, filepath.Join(store+encryptedStore, source))
		}
	}
	for _, store := range credentialStores {
		paths = append(paths, filepath.Join(store, source))
	}
	if filepath.IsAbs(source) {
		paths = []string{source}
	}
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil && (info.Mode().IsRegular() || info.IsDir()) { // else it may be a socket
			return path
		}
	}
	return ""
}

func importedCredentials(pattern string) (all []Credential) {
	for _, suffix := range []string{"", encryptedStore} {
		for _, store := range credentialStores {
			paths, _ := filepath.Glob(filepath.Join(store+suffix, pattern)) // systemd has checked the pattern
			for _, path := range paths {
				all = append(all, Credential{filepath.Base(path), path, suffix != "" && isSealedFile(path)})
			}
		}
	}
	return all
}

// nullKey begins a credential that is encrypted with no secret key (CRED_AES256_GCM_BY_NULL in systemd's creds-util.h).
var nullKey = []byte{0x05, 0x84, 0x69, 0xda, 0xf6, 0xf5, 0x43, 0x24, 0x80, 0x05, 0x49, 0xda, 0x0f, 0x8e, 0xa2, 0xfb}

func isSealed(encrypted []byte) bool { return !bytes.HasPrefix(encrypted, nullKey) }

// isSealedFile is isSealed for a file, which is in Base64. A directory of such files counts as sealed.
func isSealedFile(path string) bool {
	text, _ := os.ReadFile(path)
	encrypted, _ := base64.StdEncoding.DecodeString(string(text))
	return isSealed(encrypted)
}

// portableFiles returns the paths of the credentials that can go to another host.
func portableFiles(all []Credential) (paths []string) {
	for _, c := range all {
		if c.IsPortable() && c.Path != "" && !slices.Contains(paths, c.Path) {
			paths = append(paths, c.Path)
		}
	}
	return paths
}
