package report

import (
	"strings"

	"drover/testenv/bench/sample"
)

func medianText(f sample.Figure) string {
	switch {
	case f.Median == nil && f.Failed > 0:
		return "fails"
	case f.Median == nil:
		return ""
	case f.Failed > 0:
		return quantity(*f.Median, f.Unit) + ", or fails"
	}
	return quantity(*f.Median, f.Unit)
}

// rangeText returns as much of a figure's range as was recorded, in the unit of its median.
func rangeText(f sample.Figure) string {
	if f.N == 1 {
		return "one run"
	}
	if f.Median == nil || f.Max == nil {
		return ""
	}
	divisor, unit := scale(*f.Median, f.Unit)
	most := strings.TrimSpace(number(*f.Max/divisor) + " " + unit)
	if f.Min == nil {
		return "up to " + most
	}
	return number(*f.Min/divisor) + "–" + most
}

func quantity(v float64, unit string) string {
	divisor, unit := scale(v, unit)
	return strings.TrimSpace(number(v/divisor) + " " + unit)
}

// scale chooses the unit in which a value is shown.
func scale(v float64, unit string) (divisor float64, shown string) {
	switch {
	case unit == "ms" && v >= 1000:
		return 1000, "s"
	case unit == "ms" && v > 0 && v < 1:
		return 0.001, "µs"
	}
	return 1, unit
}

// number formats like figure, but without trailing zeros and with commas between thousands.
func number(v float64) string {
	text := figure(v)
	if strings.Contains(text, ".") {
		return strings.TrimSuffix(strings.TrimRight(text, "0"), ".")
	}
	for i := len(text) - 3; i > 0 && text[i-1] != '-'; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}
