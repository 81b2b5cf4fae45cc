package configs

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"
)

// spans are the units that ParseDuration reads beside those of time.ParseDuration.
var spans = map[string]time.Duration{
	"ms": time.Millisecond, "millisecond": time.Millisecond,
	"s": time.Second, "sec": time.Second, "second": time.Second,
	"m": time.Minute, "min": time.Minute, "minute": time.Minute,
	"h": time.Hour, "hr": time.Hour, "hour": time.Hour,
	"d": 24 * time.Hour, "day": 24 * time.Hour,
	"w": 7 * 24 * time.Hour, "week": 7 * 24 * time.Hour,
}

var (
	spanParts = regexp.MustCompile(`^(\s*[0-9]+(\.[0-9]+)?\s*[A-Za-z]+)+\s*$`)
	spanPart  = regexp.MustCompile(`([0-9.]+)\s*([A-Za-z]+)`)
)

// ParseDuration reads a duration: 300ms, 5m, 1h30m, 5 min, 2 hours, 1d, 1w 2d. A day has 24 hours.
func ParseDuration(s string) (time.Duration, error) {
	if d, err := time.ParseDuration(strings.TrimSpace(s)); err == nil {
		return d, nil
	}
	if bare := strings.TrimSpace(s); isNumber(bare) {
		return 0, fmt.Errorf("%q has no unit: write %[2]sms, %[2]ss or %[2]sm", s, bare)
	}
	bad := fmt.Errorf("%q is not a duration such as 300ms, 5m or 1d", s)
	if !spanParts.MatchString(s) {
		return 0, bad
	}
	var sum float64
	for _, part := range spanPart.FindAllStringSubmatch(s, -1) {
		n, err := strconv.ParseFloat(part[1], 64)
		name := strings.ToLower(part[2])
		unit, known := spans[name]
		if !known && len(name) > 2 {
			unit, known = spans[strings.TrimSuffix(name, "s")]
		}
		if part[2] == "M" { // some read this as a month
			known = false
		}
		if err != nil || !known {
			return 0, bad
		}
		sum += n * float64(unit)
	}
	if sum >= float64(1<<63-1) {
		return 0, bad
	}
	return time.Duration(sum), nil
}

// DurationVar adds a flag whose value ParseDuration reads.
func DurationVar(flags *pflag.FlagSet, d *time.Duration, name string, value time.Duration, help string) {
	*d = value
	flags.Var((*duration)(d), name, help)
}

type duration time.Duration

func (d *duration) Set(text string) error {
	v, err := ParseDuration(text)
	if err == nil {
		*d = duration(v)
	}
	return err
}

func (d *duration) String() string { return time.Duration(*d).String() }
func (*duration) Type() string     { return "duration" }

func isNumber(s string) bool {
	_, err := strconv.ParseFloat(s, 64)
	return err == nil
}
