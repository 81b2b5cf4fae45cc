package text

// This file finds the word that somebody has meant to type.

// Meant returns the first of the nearest words, or "" if none is near enough: one edit away, two for a long word, or
// with two neighbouring letters swapped.
func Meant(typed string, words []string) (best string) {
	if len(typed) < 3 || len(typed) > 100 {
		return ""
	}
	limit := 2 + min(1, len(typed)/6)
	for _, word := range words {
		d := Distance(typed, word)
		if d == 2 && isSwapped(typed, word) {
			d = 1
		}
		if d < limit {
			best, limit = word, d
		}
	}
	return best
}

func isSwapped(a, b string) bool {
	for i := 1; i < len(a); i++ {
		if a[:i-1]+a[i:i+1]+a[i-1:i]+a[i+1:] == b {
			return true
		}
	}
	return false
}

// Distance returns the Levenshtein distance.
func Distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			change := diagonal
			if a[i] != b[j] {
				change++
			}
			diagonal = row[j+1]
			row[j+1] = min(change, row[j]+1, diagonal+1)
		}
	}
	return row[len(b)]
}
