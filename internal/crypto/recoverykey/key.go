// Package recoverykey is the key that opens restore points and backups of the record without any coordinator.
//
// It is an age key (https://age-encryption.org). The cluster has the Public half, and encrypts for it. Only people have
// the Key, and it never leaves the command that reads it. Start with Key, then wrap.go.
package recoverykey

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"filippo.io/age"

	"drover/internal/errs"
	"drover/internal/text"
)

const (
	secretPrefix = "AGE-SECRET-KEY-1"
	maxFile      = 64 << 10
)

// Public is the public half of a recovery key, as "age1…".
type Public string

func (p Public) recipient() (age.Recipient, error) {
	r, err := age.ParseX25519Recipient(string(p))
	if err != nil { // the text is not repeated: it may be the secret half
		return nil, errs.New(errs.Invalid, "that is not the public half of a recovery key, which begins with age1")
	}
	return r, nil
}

// Check refuses a text that is no public key.
func (p Public) Check() error {
	_, err := p.recipient()
	return err
}

// Encrypt returns a writer that encrypts to w for the key's holder. Close it to finish.
func (p Public) Encrypt(w io.Writer) (io.WriteCloser, error) {
	r, err := p.recipient()
	if err != nil {
		return nil, err
	}
	return age.Encrypt(w, r)
}

// Key is the secret half of a recovery key, and of any earlier ones that its file holds. Printing it reveals nothing.
type Key struct{ halves []*age.X25519Identity }

// New returns a random key.
func New() (Key, error) {
	id, err := age.GenerateX25519Identity()
	return Key{[]*age.X25519Identity{id}}, errs.WrapAs(errs.Failed, err, "make a recovery key")
}

// Public returns the public half of the first key.
func (k Key) Public() Public { return Public(k.halves[0].Recipient().String()) }

// Text returns the content of the key's file.
func (k Key) Text() []byte {
	text := []byte("# A recovery key, made by drover. It opens its cluster's restore points and backups.\n" +
		"# Keep it secret, and away from the cluster's machines.\n")
	for _, id := range k.halves {
		text = fmt.Appendf(text, "# public key: %s\n%s\n", id.Recipient(), id)
	}
	return text
}

// Parse reads keys, one per line. It skips comments and blank lines, and tolerates the text encodings and line endings
// of other systems, lower case and extra spaces. Its errors never repeat the text.
func Parse(content []byte) (k Key, err error) {
	text, ok := text.Decode(content)
	if !ok {
		return k, errs.New(errs.Invalid, "it is not text")
	}
	for n, line := range strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text), "\n") {
		line, _, _ = strings.Cut(line, "#")
		if line = strings.ToUpper(strings.Join(strings.Fields(strings.ReplaceAll(line, "\ufeff", "")), "")); line == "" { // each appended file may have a byte order mark
			continue
		}
		id, err := age.ParseX25519Identity(line)
		switch {
		case err == nil:
			k.halves = append(k.halves, id)
		case strings.Contains(line, "\x1b"):
			return Key{}, errs.New(errs.Invalid, "line %d has a terminal's colour codes", n+1)
		case strings.HasPrefix(line, secretPrefix):
			return Key{}, errs.New(errs.Invalid, "the key in line %d is mistyped or cut short", n+1)
		case strings.HasPrefix(line, "AGE1"):
			return Key{}, errs.New(errs.Invalid, "line %d is the public half; the secret one begins with %s", n+1, secretPrefix)
		default:
			return Key{}, errs.New(errs.Invalid, "line %d is no recovery key, which begins with %s", n+1, secretPrefix)
		}
	}
	if len(k.halves) == 0 {
		return k, errs.New(errs.Invalid, "it has no key")
	}
	return k, nil
}

// Load reads the key from a file, or from stdin if file is "-".
func Load(file string, stdin io.Reader) (Key, error) {
	if err := CheckFileName(file); err != nil {
		return Key{}, err
	}
	from, name := stdin, "standard input"
	if file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return Key{}, errs.New(errs.NotFound, "read the recovery key: %w", err)
		}
		defer f.Close()
		from, name = f, file
	}
	content, err := io.ReadAll(io.LimitReader(from, maxFile))
	var k Key
	if err == nil {
		k, err = Parse(content)
	}
	return k, errs.WrapAs(errs.Invalid, err, "read the recovery key from %s", name)
}

// CheckFileName returns an error if the user has given the secret key itself instead of a file name.
func CheckFileName(file string) error {
	if strings.Contains(strings.ToUpper(file), secretPrefix) {
		return errs.New(errs.Invalid, "the recovery key itself is on the command line, where other users can see it").
			WithNext("give the name of its file, or - and the key on standard input")
	}
	return nil
}

// ErrOtherKey means that something was encrypted for another recovery key.
var ErrOtherKey = errors.New("it was encrypted for another recovery key")

// Decrypt returns the content of what Public.Encrypt wrote. Reading it fails if a byte was changed or is missing.
func (k Key) Decrypt(r io.Reader) (io.Reader, error) {
	var all []age.Identity
	for _, id := range k.halves {
		all = append(all, id)
	}
	plain, err := age.Decrypt(r, all...)
	if _, other := errors.AsType[*age.NoIdentityMatchError](err); other {
		return nil, errs.New(errs.Forbidden, "%w than %s", ErrOtherKey, k.Public()).
			WithNext("give the recovery key that the cluster had then; one file may hold several")
	}
	if err != nil { // the library's message may quote the input, which may be a key
		return nil, errs.New(errs.Invalid, "it is damaged, or was not encrypted for a recovery key")
	}
	return plain, nil
}
