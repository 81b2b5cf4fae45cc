package top

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/gdamore/tcell/v3"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
)

// tabs are the screens of drover top. The first shows the beginning of several lists.
var tabs = []struct {
	name  string
	table func(*api.Overview) table
}{
	{"all", nil}, {"problems", problemsTable}, {"hosts", hostsTable}, {"moves", movesTable}, {"plans", plansTable},
	{"services", workloadsTable}, {"points", pointsTable}, {networksTab, nil},
}

// networksTab is the screen whose list is not in an overview.
const networksTab = "nets"

// screenLine is one line of the screen.
type screenLine struct {
	text           string
	subject        api.Subject // zero unless the line can be chosen
	severity       api.Severity
	bold, selected bool
}

// model is the state of drover top. It does no input or output.
type model struct {
	overview api.Overview
	networks []api.Network
	stale    error // why the overview is out of date

	tab    int
	filter string
	typing bool // keys go to the filter
	rows   int  // how many to fetch; it grows when the cursor reaches the last one

	choices []api.Subject // the rows that were rendered last
	cursor  int
	offset  int // the first row on the screen
	height  int // of the lists

	detail       api.Subject // zero while a list is shown
	detailText   string
	detailOffset int
}

func (m *model) request() request {
	points := tabs[m.tab].name == "points"
	return request{api.OverviewQuery{Rows: m.rows, Match: m.filter, Protected: points, Sets: !points}, m.detail, tabs[m.tab].name == networksTab}
}

// update stores an answer, unless the user has requested something else meanwhile.
func (m *model) update(asked request, a reply) {
	if m.stale = a.err; a.err == nil && asked == m.request() {
		m.overview, m.networks, m.detailText = a.overview, a.networks, a.detail
	}
}

// press acts on a key, and reports whether the user quits.
func (m *model) press(e *tcell.EventKey) (quit bool) {
	key, r := e.Key(), rune(0)
	if key == tcell.KeyRune {
		r, _ = utf8.DecodeRuneInString(e.Str())
	}
	switch {
	case key == tcell.KeyCtrlC, r == 'q' && !m.typing:
		return true
	case m.typing:
		m.editFilter(key, r)
	case r >= '1' && int(r-'1') < len(tabs):
		m.openTab(int(r - '1'))
	case key == tcell.KeyTab, key == tcell.KeyRight:
		m.openTab(m.tab + 1)
	case key == tcell.KeyBacktab, key == tcell.KeyLeft:
		m.openTab(m.tab + len(tabs) - 1)
	case r == '/':
		m.openTab(m.tab)
		m.typing = true
	case m.detail.Name != "" && (key == tcell.KeyEscape || key == tcell.KeyEnter):
		m.detail = api.Subject{}
	case key == tcell.KeyEscape:
		m.filter = ""
	case key == tcell.KeyEnter && m.cursor < len(m.choices):
		m.detail, m.detailText, m.detailOffset = m.choices[m.cursor], "", 0
	default:
		m.scroll(map[rune]int{'k': -1, 'j': 1}[r] + map[tcell.Key]int{
			tcell.KeyUp: -1, tcell.KeyDown: 1, tcell.KeyPgUp: 1 - m.height, tcell.KeyPgDn: m.height - 1,
			tcell.KeyHome: math.MinInt32, tcell.KeyEnd: math.MaxInt32,
		}[key])
	}
	return false
}

func (m *model) editFilter(key tcell.Key, r rune) {
	switch {
	case key == tcell.KeyEnter:
		m.typing = false
	case key == tcell.KeyEscape:
		m.typing, m.filter = false, ""
	case key == tcell.KeyBackspace:
		m.filter = m.filter[:max(0, len(m.filter)-1)]
	case r > ' ' && r < unicode.MaxASCII && len(m.filter) < 64: // the limits of a name
		m.filter += string(unicode.ToLower(r))
	}
}

func (m *model) openTab(tab int) {
	m.tab, m.rows, m.choices, m.cursor, m.detail = tab%len(tabs), 0, nil, 0, api.Subject{}
}

func (m *model) scroll(by int) {
	if m.detail.Name != "" {
		m.detailOffset += by
		return
	}
	m.cursor = max(0, min(m.cursor+by, len(m.choices)-1))
	if fetched := cmp.Or(m.rows, api.DefaultRows); m.cursor >= fetched-1 {
		m.rows = fetched + api.DefaultRows
	}
}

// render returns the lines of a screen of that size.
func (m *model) render(width, height int) []screenLine {
	lines := append(summaryLines(&m.overview), m.tabLine())
	if m.stale != nil {
		lines[1] = screenLine{text: "OUT OF DATE: " + render.OneLine(m.stale.Error()), severity: api.HealthError, bold: true}
	}
	m.height = max(2, height-len(lines)-1)
	body, keys := make([]screenLine, m.height), "up/down choose  enter explain  / filter  q quit"
	switch {
	case m.detail.Name != "":
		copy(body, m.detailLines(width))
		keys = "up/down scroll  esc back  q quit"
	case m.tab == 0:
		copy(body, m.choose(m.allLines(width)))
	case tabs[m.tab].name == networksTab:
		copy(body, networksTable(m.networks).lines(width))
		keys = "q quit"
	default:
		t := tabs[m.tab].table(&m.overview)
		all := m.choose(t.lines(width))
		m.offset = max(0, min(m.offset, m.cursor, len(all)-m.height), m.cursor-m.height+2)
		copy(body, slices.Concat(all[:1], all[1+m.offset:]))
		keys += fmt.Sprintf("  row %d of %d", min(m.cursor+1, len(t.rows)), t.total)
	}
	if m.typing {
		keys = "/" + m.filter + "_  enter keep  esc clear"
	} else if m.filter != "" {
		keys = "/" + m.filter + "  " + keys
	}
	lines = append(append(lines, body...), screenLine{text: keys})
	for i := range lines {
		lines[i].text = padCell(cutEnd(render.Plain(lines[i].text), width), width)
	}
	return lines[:min(len(lines), height)]
}

func (m *model) tabLine() (line screenLine) {
	for i, tab := range tabs {
		format := " %d %s "
		if i == m.tab {
			format = "[%d %s]"
		}
		line.text += fmt.Sprintf(format, i+1, tab.name)
	}
	return line
}

// allLines shares the screen among the lists: each gets one more row in turn.
func (m *model) allLines(width int) (lines []screenLine) {
	tables := allTables(&m.overview)
	shown, space := make([]int, len(tables)), m.height-2*len(tables)
	for range m.height {
		for i, t := range tables {
			if shown[i] < len(t.rows) && (space > 0 || shown[i] == 0) {
				shown[i], space = shown[i]+1, space-1
			}
		}
	}
	for i, t := range tables {
		var below screenLine
		if t.rows = t.rows[:shown[i]]; t.total > shown[i] {
			below.text = fmt.Sprintf("  and %d more", t.total-shown[i])
		}
		lines = append(append(lines, t.lines(width)...), below)
	}
	return lines[:min(len(lines), m.height)]
}

// choose highlights the cursor's line. Once the user has moved the cursor, it follows its object when rows are
// reordered.
func (m *model) choose(lines []screenLine) []screenLine {
	var choices []api.Subject
	var at []int
	for i, line := range lines {
		if line.subject.Name != "" {
			choices, at = append(choices, line.subject), append(at, i)
		}
	}
	if was := m.cursor; was > 0 {
		nearest := math.MaxInt
		for i, c := range choices {
			if away := max(i-was, was-i); c == m.choices[was] && away < nearest {
				m.cursor, nearest = i, away
			}
		}
	}
	if m.choices, m.cursor = choices, max(0, min(m.cursor, len(choices)-1)); len(at) > 0 {
		lines[at[m.cursor]].selected = true
	}
	return lines
}

// detailLines wraps the details, so that no command is cut off.
func (m *model) detailLines(width int) (lines []screenLine) {
	const indent = "    "
	text := strings.ReplaceAll(render.Plain(cmp.Or(m.detailText, "asking...")), "\t", " ")
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, " \n")
		head := render.Wrap(line, width)[0]
		if lines = append(lines, screenLine{text: head}); head == line {
			continue
		}
		for _, more := range render.Wrap(strings.TrimLeft(line[len(head):], " "), width-len(indent)) {
			lines = append(lines, screenLine{text: indent + more})
		}
	}
	m.detailOffset = max(0, min(m.detailOffset, len(lines)-m.height))
	return lines[m.detailOffset:]
}
