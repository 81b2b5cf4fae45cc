package points

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"os"
	"slices"

	"drover/internal/durable"
)

// The store's JSON objects begin with a field that has the checksum of all that follows it: a changed digit would still
// parse.

var errChecksum = errors.New("its checksum is wrong")

const checkField = `{"check":"`

func withCheck(rest []byte) []byte {
	sum := sha256.Sum256(rest)
	return slices.Concat([]byte(checkField+hex.EncodeToString(sum[:8])+`",`), rest)
}

// writeChecked replaces a file by a JSON object that is not empty. It survives a power cut.
func writeChecked(path string, object []byte) error {
	return durable.Replace(path, withCheck(object[1:]))
}

// readChecked returns the object that writeChecked was given. With errUnchecked it returns the file as it is.
func readChecked(path string) ([]byte, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if isUnchecked(text) {
		return text, errUnchecked
	}
	_, rest, _ := bytes.Cut(text, []byte(","))
	if !bytes.Equal(text, withCheck(rest)) {
		return nil, errChecksum
	}
	return append([]byte("{"), rest...), nil
}
