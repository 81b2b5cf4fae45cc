package render

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"drover/internal/model/labels"
)

// Fact writes one line of a description, unless value is empty.
func Fact(w io.Writer, name, value string) {
	if value != "" {
		fmt.Fprintf(w, "%-12s %s\n", name, value)
	}
}

// detail is Fact for what only --verbose shows.
func detail(w io.Writer, name, value string) {
	if screenOf(w).verbose {
		Fact(w, name, value)
	}
}

// BytesOf formats a size: 0 B, 12.3 MB, 1.2 GB.
func BytesOf[N int64 | uint64 | float64](n N) string {
	v, unit := float64(n), "B"
	for _, u := range []string{"kB", "MB", "GB", "TB"} {
		if v < 1000 {
			break
		}
		v, unit = v/1000, u
	}
	if unit == "B" || v >= 100 {
		return fmt.Sprintf("%.0f %s", v, unit)
	}
	return fmt.Sprintf("%.1f %s", v, unit)
}

// rateOf formats a rate in bytes per second.
func rateOf(bytesPerSecond float64) string { return BytesOf(bytesPerSecond) + "/s" }

// count formats a number with thousands separators.
func count(n uint64) string {
	s := fmt.Sprint(n)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// Span formats a duration, with a precision that suits its length.
func Span(d time.Duration) string {
	switch {
	case d < 0:
		return "-" + Span(-d)
	case d < time.Millisecond:
		return d.Round(time.Microsecond).String()
	case d < time.Second:
		return d.Round(time.Millisecond).String()
	case d < time.Minute:
		return d.Round(100 * time.Millisecond).String()
	}
	return d.Round(time.Second).String()
}

// Roughly returns a duration in its largest unit: 12 s, 2 min, 5 h, 3 days.
func Roughly(d time.Duration) string {
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%d s", max(0, d/time.Second))
	case d < time.Hour:
		return fmt.Sprintf("%d min", d/time.Minute)
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h", d/time.Hour)
	}
	return fmt.Sprintf("%d days", d/(24*time.Hour))
}

// Since formats how long ago t was, or returns "" for the zero time.
func Since(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return Span(time.Since(t).Truncate(time.Second)) + " ago"
}

// until formats an expiry time, or returns "" for the zero time.
func until(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return "until " + t.Local().Format("2006-01-02 15:04")
}

// Clock formats a time of day for progress output, with the date if it is not today.
func Clock(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	t = t.Local()
	if time.Since(t) > 20*time.Hour || time.Until(t) > 20*time.Hour {
		return t.Format("2006-01-02 15:04:05")
	}
	return t.Format("15:04:05")
}

// Plural formats a number with its noun: "1 host", "2 hosts".
func Plural(n int, one string) string {
	if n == 1 {
		return "1 " + one
	}
	if strings.HasSuffix(one, "s") {
		one += "e"
	}
	return fmt.Sprintf("%d %ss", n, one)
}

// OrDash returns s, or "-" for an empty cell.
func OrDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// progressBar draws a progress bar.
func progressBar(done, whole uint64, width int) string {
	filled := 0
	if whole > 0 {
		filled = int(min(done, whole) * uint64(width) / whole)
	}
	return "[" + strings.Repeat("█", filled) + strings.Repeat("·", width-filled) + "]"
}

// labelledTable writes a table, with a last column for labels if any row has some.
func labelledTable(w io.Writer, head string, rows [][]string, of func(row int) labels.Set) {
	with, some := make([][]string, len(rows)), false
	for i, row := range rows {
		with[i], some = slices.Concat(row, []string{OrDash(of(i).String())}), some || len(of(i)) > 0
	}
	if some {
		head, rows = head+" LABELS", with
	}
	Table(w, head, rows)
}
