package inject

import (
	"strings"
	"testing"

	"drover/internal/linux/proc"
)

// The mappings of PHP 8.4 begin with those of its JIT buffer.
const (
	buffer = `564c16c00000-564c1ec00000 rw-s 00000000 00:01 1133                       /dev/zero (deleted)
564c1ec00000-564c22c00000 r-xs 08000000 00:01 1133                       /dev/zero (deleted)
`
	program = `564c22cd3000-564c22dc4000 r--p 00000000 00:77 5359187                    /usr/bin/php8.4
564c22dc4000-564c2311b000 r-xp 000f1000 00:77 5359187                    /usr/bin/php8.4
`
	php = buffer + program
)

func TestOnlySharedCodeThatCannotBeWrittenNeedsAnInjectionSite(t *testing.T) {
	for _, c := range []struct {
		name, maps string
		at         uint64
		needed     bool
	}{
		{"PHP with a JIT buffer", php, 0x564c16bfe000, true},
		{"PHP that has been given one", "564c16bfe000-564c16bff000 r-xp 00000000 00:00 0\n" + php, 0x564c16bfc000, false},
		{"a program of its own code", program, 0x564c22cd1000, false},
		{"shared code that can be written", strings.ReplaceAll(php, "r-xs", "rwxs"), 0x564c16bfe000, false},
		{"no room below", "00010000-00020000 r-xs 00000000 00:01 1 /dev/zero (deleted)\n", 0, true},
		{"no code", "00400000-00401000 r--p 00000000 00:00 0\n", 0, false},
	} {
		if at, needed := findSite(proc.ParseMappings(strings.NewReader(c.maps))); at != c.at || needed != c.needed {
			t.Errorf("%s: got %#x, %v; want %#x, %v", c.name, at, needed, c.at, c.needed)
		}
	}
}
