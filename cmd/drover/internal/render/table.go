package render

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/rivo/uniseg"
)

const (
	gap = 2
	// narrowest is the least width in which a column of sentences can be read.
	narrowest = 30
	// below indents the cells that a row has no space for.
	below = "    "
)

// Table writes columns; cells of a row that is shorter than the head stay empty. On a terminal no line is wider than
// that: the last column is wrapped, or else the columns that do not fit go below their row. Nothing is cut off.
func Table(w io.Writer, head string, rows [][]string) {
	names := strings.Split(head, " ")
	for _, row := range rows {
		names = append(names, make([]string, max(0, len(row)-len(names)))...)
	}
	all, widths := [][]string{names}, make([]int, len(names))
	for _, row := range rows {
		cells := make([]string, len(names))
		for i, cell := range row {
			cells[i] = Plain(strings.ReplaceAll(OneLine(cell), "\t", " "))
		}
		all = append(all, cells)
	}
	for _, row := range all {
		for i, cell := range row {
			widths[i] = max(widths[i], uniseg.StringWidth(cell))
		}
	}
	width := screenOf(w).width
	kept, start := fittingColumns(widths, width)
	for y, row := range all {
		var line strings.Builder
		for i, cell := range row[:kept-1] {
			line.WriteString(cell + strings.Repeat(" ", widths[i]+gap-uniseg.StringWidth(cell)))
		}
		writeWrapped(w, line.String(), strings.Repeat(" ", start), row[kept-1], width)
		if rest := namedCells(names[kept:], row[kept:]); y > 0 && rest != "" {
			writeWrapped(w, below, below, rest, width)
		}
	}
}

// fittingColumns returns how many columns stand side by side, and where the last of them starts.
func fittingColumns(widths []int, width int) (kept, start int) {
	for kept = 1; kept < len(widths); kept++ {
		next, needs := start+widths[kept-1]+gap, widths[kept]
		if kept == len(widths)-1 {
			needs = min(needs, narrowest)
		}
		if width > 0 && next+needs > width {
			break
		}
		start = next
	}
	return kept, start
}

// namedCells joins the cells that have a value, each after the name of its column.
func namedCells(names, cells []string) string {
	var parts []string
	for i, cell := range cells {
		if cell != "" && cell != "-" {
			parts = append(parts, strings.ToLower(names[i])+" "+cell)
		}
	}
	return strings.Join(parts, ", ")
}

// writeWrapped writes text after first, and continues it after indent, in lines of at most width columns. Advice begins
// a line of its own. With width 0 it writes one line.
func writeWrapped(w io.Writer, first, indent, text string, width int) {
	lines := []string{text}
	if space := max(1, width-len(indent)); width > 0 && uniseg.StringWidth(text) > space {
		finding, advice, advises := strings.Cut(text, "  → ")
		if lines = Wrap(finding, space); advises {
			lines = slices.Concat(lines, Wrap("→ "+advice, space))
		}
	}
	for _, line := range lines {
		fmt.Fprintln(w, strings.TrimRight(first+line, " "))
		first = indent
	}
}

// Wrap breaks text into lines of at most width columns, at spaces where it can.
func Wrap(text string, width int) (lines []string) {
	for {
		head, rest := SplitAtWidth(text, width)
		if head == "" { // one character is wider
			head, rest, _, _ = uniseg.FirstGraphemeClusterInString(text, -1)
		}
		if space := strings.LastIndexByte(head, ' '); space > 0 && rest != "" && rest[0] != ' ' {
			head, rest = text[:space], text[space:]
		}
		if lines, text = append(lines, head), strings.TrimLeft(rest, " "); text == "" {
			return lines
		}
	}
}

// SplitAtWidth returns the beginning of s that fills at most so many columns, and the rest.
func SplitAtWidth(s string, width int) (head, rest string) {
	for rest = s; rest != ""; {
		_, after, w, _ := uniseg.FirstGraphemeClusterInString(rest, -1)
		if width -= w; width < 0 {
			break
		}
		rest = after
	}
	return s[:len(s)-len(rest)], rest
}
