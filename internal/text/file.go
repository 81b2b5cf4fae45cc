// Package text handles what people write and read: files as editors save them (Decode), mistyped words (Meant), and the
// advice in errors (ForSnapshot).
package text

import (
	"bytes"
	"encoding/binary"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// This file reads text as editors and shells of any system save it.

var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// Decode returns a file's content as UTF-8 with LF line ends and no byte-order mark. It reads UTF-8 and UTF-16, with
// any line ends. ok is false for other content.
func Decode(content []byte) (text string, ok bool) {
	text = string(content)
	if order := utf16Order(content); order != nil {
		units := make([]uint16, len(content)/2)
		for i := range units {
			units[i] = order.Uint16(content[2*i:])
		}
		if text = string(utf16.Decode(units)); len(content)%2 != 0 || strings.ContainsRune(text, utf8.RuneError) {
			return "", false
		}
	}
	if !utf8.ValidString(text) || strings.ContainsRune(text, 0) {
		return "", false
	}
	return lineEnds.Replace(strings.TrimLeft(text, "\ufeff")), true
}

// utf16Order recognizes UTF-16 by its byte-order mark, or by a first character of ASCII. It returns nil otherwise.
func utf16Order(b []byte) binary.ByteOrder {
	switch {
	case len(b) < 2:
		return nil
	case bytes.HasPrefix(b, []byte("\xff\xfe")), b[0] != 0 && b[1] == 0:
		return binary.LittleEndian
	case bytes.HasPrefix(b, []byte("\xfe\xff")), b[0] == 0 && b[1] != 0:
		return binary.BigEndian
	}
	return nil
}
