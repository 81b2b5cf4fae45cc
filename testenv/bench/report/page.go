package report

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"text/template"

	"drover/testenv/bench/sample"
)

//go:embed page.md
var pageText string

// The names by which page.md refers to the two comparisons.
const (
	comparisonName = "moves"
	emulatedName   = "emulated"
)

// measurements holds all that the page can show, by name.
type measurements map[string]Measurement

// page returns README.md. It panics if page.md is faulty, which no data can cause.
func page(r Report) string {
	all, failed := measurements{comparisonName: r.measurement()}, failures(grouped(r.Runs))
	if r.Emulated != nil {
		all[emulatedName], failed = r.Emulated.measurement(), append(failed, failures(grouped(r.Emulated.Runs))...)
	}
	for _, m := range r.Features {
		all[m.Name] = m
	}
	t := template.New("page.md").Funcs(rowFuncs).Funcs(template.FuncMap{
		"table":   all.table,
		"failed":  func() []string { return failed },
		"picture": r.pictureLink,
	})
	var b strings.Builder
	if err := template.Must(t.Parse(pageText)).Execute(&b, r); err != nil {
		panic(err)
	}
	return b.String()
}

// pictureLink returns the Markdown that shows a plot, or nothing if the data is not enough for it.
func (r Report) pictureLink(file string) string {
	for _, p := range r.pictures() {
		if p.file == file {
			return fmt.Sprintf("![%s](%s)", p.says, p.file)
		}
	}
	return ""
}

// figure finds MEASUREMENT/FIGURE. The result is empty if there is none.
func (all measurements) figure(path string) sample.Figure {
	measurement, name, _ := strings.Cut(path, "/")
	for _, f := range all[measurement].Figures {
		if f.Name == name {
			return f
		}
	}
	return sample.Figure{}
}

// sources lists the commits, machines and commands behind the rows.
func (all measurements) sources(rows []row) string {
	const features = "make bench-features ONLY="
	var seen, lines []string
	for _, r := range rows {
		for _, path := range []string{r.figure, r.peer} {
			name, _, _ := strings.Cut(path, "/")
			m := all[name]
			if m.Command == "" || slices.Contains(seen, name) {
				continue
			}
			seen = append(seen, name)
			where := fmt.Sprintf("    # commit %s on %s\n    ", m.Commit, m.Machine)
			switch i := slices.IndexFunc(lines, func(l string) bool { return strings.HasPrefix(l, where+features) }); {
			case m.Once || name == comparisonName || name == emulatedName:
				lines = append(lines, where+strings.ReplaceAll(m.Command, "\n", "\n    "))
			case i < 0:
				lines = append(lines, where+features+name)
			default:
				lines[i] += "," + name
			}
		}
	}
	return strings.Join(lines, "\n")
}
