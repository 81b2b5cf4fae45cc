package packages

import (
	"cmp"
	"slices"
	"strings"
)

// CompareVersions orders two versions as deb-version(7) does.
func CompareVersions(a, b string) int {
	epochA, upstreamA, revisionA := splitVersion(a)
	epochB, upstreamB, revisionB := splitVersion(b)
	return cmp.Or(compareParts(epochA, epochB), compareParts(upstreamA, upstreamB), compareParts(revisionA, revisionB))
}

func splitVersion(version string) (epoch, upstream, revision string) {
	upstream = version
	if before, after, has := strings.Cut(version, ":"); has {
		epoch, upstream = before, after
	}
	if i := strings.LastIndex(upstream, "-"); i >= 0 {
		upstream, revision = upstream[:i], upstream[i+1:]
	}
	return epoch, upstream, revision
}

// compareParts compares text and numbers in turn.
func compareParts(a, b string) int {
	for a != "" || b != "" {
		var textA, textB []int
		var numberA, numberB string
		textA, numberA, a = cutRun(a)
		textB, numberB, b = cutRun(b)
		if order := cmp.Or(slices.Compare(textA, textB), cmp.Compare(len(numberA), len(numberB)), strings.Compare(numberA, numberB)); order != 0 {
			return order
		}
	}
	return 0
}

// cutRun splits off the text and the number with which a part of a version begins. The text is returned as the ranks of
// its characters and of its end: a tilde comes before the end, then letters, then all else. The number has no leading zero.
func cutRun(part string) (text []int, number, rest string) {
	const digits, tilde, end, afterLetters = "0123456789", -1, 0, 256
	for ; part != "" && strings.IndexByte(digits, part[0]) < 0; part = part[1:] {
		switch c := part[0]; {
		case c == '~':
			text = append(text, tilde)
		case 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z':
			text = append(text, int(c))
		default:
			text = append(text, afterLetters+int(c))
		}
	}
	rest = strings.TrimLeft(part, digits)
	return append(text, end), strings.TrimLeft(strings.TrimSuffix(part, rest), "0"), rest
}
