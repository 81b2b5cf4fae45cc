package script

import "slices"

// Shrink returns a part of a failing script that still fails. It leaves out rounds and then steps, many at first, and
// calls fails at most tries times.
func Shrink(s Script, tries int, fails func(Script) bool) Script {
	try := func(s Script) bool {
		tries--
		return tries >= 0 && fails(s)
	}
	if len(s) > 1 && try(s[len(s)-1:]) { // the usual case, and cheap to try
		s = s[len(s)-1:]
	}
	s = fewer(s, func(rounds []Round) bool { return try(rounds) })
	for i := len(s) - 1; i >= 0; i-- {
		with := func(r Round) Script { return slices.Concat(s[:i], Script{r}, s[i+1:]) }
		s = with(fewer(s[i], func(steps []Step) bool { return try(with(steps)) }))
	}
	return s
}

// fewer removes ever shorter stretches of all, as long as the rest fails and is not empty.
func fewer[T any](all []T, fails func([]T) bool) []T {
	for size := len(all) / 2; size > 0; size /= 2 {
		for from := 0; from < len(all); {
			if rest := slices.Concat(all[:from], all[min(from+size, len(all)):]); len(rest) > 0 && fails(rest) {
				all = rest
			} else {
				from += size
			}
		}
	}
	return all
}
