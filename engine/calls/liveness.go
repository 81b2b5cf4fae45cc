//go:build amd64 || arm64

package calls

// maxFollowed is how many instructions are followed, on all paths together. Wrappers of system calls have a few dozen.
const maxFollowed = 256

// ignoresFourth reports whether the code from an address on is sure not to read the present value of the register that
// holds a system call's fourth argument. It is true of the wrappers in glibc, musl and Go, but not of an inlined loop
// that sets the register once. Each architecture's step has the rules.
func ignoresFourth(from uint64, memory func(uint64, []byte) int) bool {
	const window, longest = 256, 15
	var code []byte
	var start uint64
	seen := map[uint64]bool{}
	for open := []uint64{from}; len(open) > 0; {
		at := open[len(open)-1]
		if open = open[:len(open)-1]; seen[at] {
			continue
		}
		if seen[at] = true; len(seen) > maxFollowed {
			return false
		}
		if at < start || at+longest > start+uint64(len(code)) {
			start, code = at, make([]byte, window)
			code = code[:memory(at, code)]
		}
		next, ok := step(code[at-start:], at)
		if !ok {
			return false
		}
		open = append(open, next...)
	}
	return true
}
