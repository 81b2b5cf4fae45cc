package notify

import (
	"regexp"
	"strings"
)

// posted is an event as a webhook gets it. Chat services show its field text, and read that as markup.
type posted struct {
	Event
	PlainText string `json:"plain_text"`
}

func forChat(e Event) posted {
	p := posted{e, e.Text}
	p.Text = chatText(e.Text)
	return p
}

var (
	// markup matches what some chat service takes for a mention, a link, an emoji or formatting.
	markup = regexp.MustCompile("[<>@&`*_~|#\\[\\]\\\\]|://|www\\.|:[\\w+-]+:")
	// defuse replaces what would end a code span, or is still interpreted inside one. The services share no way to
	// escape a character.
	defuse = strings.NewReplacer("`", "'", "<", "‹", ">", "›", "@", "＠")
)

// chatText returns text on one line, in a form that chat services show without interpreting it. Parts of an event's text
// come from workloads. Text without markup stays as it is; any other becomes a code span.
func chatText(text string) string {
	text = strings.Map(controlToSpace, text)
	if !markup.MatchString(text) {
		return text
	}
	return "`" + defuse.Replace(text) + "`"
}
