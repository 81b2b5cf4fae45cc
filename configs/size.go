package configs

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Size is a number of bytes. Its text form is a number with B, kB, MB, GB, TB (powers of 1000), KiB, MiB, GiB, TiB (powers
// of 1024) or no unit; "0" is none. ParseSize also reads other common spellings.
type Size int64

var units = []struct {
	name  string
	bytes float64
}{
	{"KiB", 1 << 10}, {"MiB", 1 << 20}, {"GiB", 1 << 30}, {"TiB", 1 << 40}, {"kB", 1e3}, {"MB", 1e6}, {"GB", 1e9}, {"TB", 1e12},
}

// unitsBySpelling has every unit that ParseSize reads, in lower case.
var unitsBySpelling = spellUnits()

func spellUnits() map[string]float64 {
	all := map[string]float64{"": 1, "b": 1, "byte": 1, "bytes": 1}
	for _, u := range units {
		name := strings.ToLower(u.name)
		all[name], all[strings.TrimSuffix(name, "b")] = u.bytes, u.bytes // 8GB and 8G, 8GiB and 8Gi
		if !strings.Contains(name, "i") {
			all[name[:1]+"bit"] = u.bytes / 8
		}
	}
	return all
}

// ParseSize reads a size: 512MiB, 512Mi, 2GB, 2G, 2 gb, 100Mbit (an eighth of 100MB). "/s" at its end may say that it is a rate.
func ParseSize(s string) (Size, error) {
	text := strings.TrimSpace(s)
	text = strings.TrimSpace(strings.TrimSuffix(text, "/s"))
	end := strings.LastIndexAny(text, "0123456789.") + 1
	number, unit := text[:end], strings.TrimSpace(text[end:])
	if len(unit) == 2 && unit[1] == 'b' && unit[0] >= 'A' && unit[0] <= 'Z' {
		return 0, fmt.Errorf("%q may be bytes or bits: write %s%sB or %s%sbit", s, number, unit[:1], number, unit[:1])
	}
	bytes, known := unitsBySpelling[strings.ToLower(unit)]
	n, err := strconv.ParseFloat(number, 64)
	if err != nil || !known || n < 0 || math.IsNaN(n) || n*bytes >= math.MaxInt64 {
		return 0, fmt.Errorf("%q is not a size such as 512MiB or 2GB", s)
	}
	if n > 0 && n*bytes < 1 || bytes == 1 && n != math.Trunc(n) {
		return 0, fmt.Errorf("%q is a fraction of a byte: give it a unit, as in %sMiB", s, number)
	}
	return Size(n * bytes), nil
}

// String returns the size in the largest unit that keeps it exact.
func (s Size) String() string {
	largest, name := Size(1), ""
	for _, u := range units {
		if unit := Size(u.bytes); s > 0 && s%unit == 0 && unit > largest {
			largest, name = unit, u.name
		}
	}
	return strconv.FormatInt(int64(s/largest), 10) + name
}

// Set implements pflag.Value.
func (s *Size) Set(text string) (err error) {
	v, err := ParseSize(text)
	if err == nil {
		*s = v
	}
	return err
}

// Type returns the name of the value in a flag's help.
func (s *Size) Type() string { return "size" }
