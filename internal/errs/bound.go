package errs

import (
	"fmt"
	"strings"
)

// MaxListed is how many of an input's problems an error lists.
const MaxListed = 10

// List joins the first MaxListed problems, and counts the others.
func List(problems []string) string {
	if more := len(problems) - MaxListed; more > 0 {
		return fmt.Sprintf("%s; and %d more", strings.Join(problems[:MaxListed], "; "), more)
	}
	return strings.Join(problems, "; ")
}

// maxText is how many bytes of a message Bounded keeps.
const maxText = 4096

// Bounded returns err, without the middle of a message or next step that is too long to read. That happens if it
// quotes huge input.
func Bounded(err error) error {
	if len(err.Error()) <= maxText && len(NextOf(err)) <= maxText {
		return err
	}
	causes := CausesOf(err)
	for i := range causes {
		causes[i].About = shorten(causes[i].About)
	}
	return &Error{Kind: KindOf(err), Msg: shorten(err.Error()), Next: shorten(NextOf(err)), Causes: causes}
}

func shorten(text string) string {
	if len(text) <= maxText {
		return text
	}
	const half = maxText / 2
	return strings.ToValidUTF8(fmt.Sprintf("%s … (%d bytes left out) … %s", text[:half], len(text)-maxText, text[len(text)-half:]), "")
}
