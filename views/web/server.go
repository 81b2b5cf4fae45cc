// Package web serves the operator's page. Pages are rendered here and are complete without JavaScript; the script only
// fetches the same page again, and adds keys.
//
// Start with New. guard.go says who gets an answer, pages.go what each page reads, actions.go what --control allows.
package web

import (
	"bytes"
	"context"
	"crypto/rand"
	"embed"
	"html/template"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/views"
	workerapi "drover/worker/api"
)

//go:embed assets templates
var files embed.FS

const (
	pageRows   = 100
	readWithin = 20 * time.Second
)

// Options configure a Server.
type Options struct {
	Control bool                  // allows the actions; the key's role must allow them too
	Moves   workerapi.MoveOptions // of the moves that actions begin
	// Orders carries out the actions that are more than a call. Without it, the page cannot adopt, or restart a set.
	Orders orders
}

// orders are the command line's procedures. They write their progress to notes.
type orders interface {
	// Adopt adopts those of the services that have a spec and are not kept.
	Adopt(ctx context.Context, chosen api.Unmanaged, notes io.Writer) error
	RestartSet(ctx context.Context, name string, grace time.Duration, notes io.Writer) error
}

// Server is the page's handler.
type Server struct {
	cluster   *views.Cluster
	options   Options
	secret    string
	templates *template.Template
	mux       *http.ServeMux
	recent    *recent
	tasks     *tasks
}

// New returns a server with a new secret.
func New(cluster *views.Cluster, o Options) (*Server, error) {
	t, err := template.New("").Funcs(templateFuncs()).ParseFS(files, "templates/*.html")
	if err != nil {
		return nil, errs.New(errs.Failed, "parse the page's templates: %w", err)
	}
	s := &Server{cluster: cluster, options: o, secret: rand.Text(), templates: t, mux: http.NewServeMux()}
	s.recent, s.tasks = &recent{answers: map[string]answer{}}, &tasks{latest: map[string]*task{}}
	get := func(path string, h http.HandlerFunc) { s.mux.HandleFunc("GET "+s.Path()+path, h) }
	for _, r := range routes {
		get(r.path, func(w http.ResponseWriter, req *http.Request) { s.servePage(w, req, r) })
	}
	get("doing/{action}/{name}", s.serveTask)
	get("do/{action}/{name}", s.serveQuestion)
	s.mux.HandleFunc("POST "+s.Path()+"do/{action}/{name}", s.serveAction)
	get("assets/{file}", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "private, max-age=86400") // the address changes with each start
		http.ServeFileFS(w, r, files, "assets/"+r.PathValue("file"))
	})
	get("", func(w http.ResponseWriter, r *http.Request) {
		s.render(w, s.newPage(r), "", errs.New(errs.NotFound, "there is no such page"))
	})
	return s, nil
}

// Style returns the page's style sheet, for reports that are to look like it.
func Style() template.CSS {
	text, _ := files.ReadFile("assets/page.css") // it is embedded
	return template.CSS(text)                    //nolint:gosec // drover's own
}

// Path returns the path below which all pages lie. It is the secret.
func (s *Server) Path() string { return "/" + s.secret + "/" }

// page is what a template gets.
type page struct {
	api.Overview
	Base    string // Server.Path
	Self    string // this page's path and query
	Control bool
	Title   string
	Section string // the entry of the menu that it belongs to
	Name    string // of the thing that it is about
	Query   api.OverviewQuery
	Every   int // seconds between refreshes; 0 is never
	Detail  any
	Content template.HTML

	recent *recent
}

func (s *Server) newPage(r *http.Request) *page {
	q := r.URL.Query()
	offset, _ := strconv.ParseUint(q.Get("from"), 10, 30) // nonsense is the first page
	return &page{
		Base: s.Path(), Self: r.URL.RequestURI(), Control: s.options.Control, Name: r.PathValue("name"),
		Query: api.OverviewQuery{Rows: pageRows, Offset: int(offset), Match: q.Get("q"), Sets: true}, recent: s.recent,
	}
}

// render sends a page, or a page that shows the error.
func (s *Server) render(w http.ResponseWriter, p *page, name string, failure error) {
	status := http.StatusOK
	if failure != nil {
		name, p.Detail, status = "error", failure, errs.KindOf(failure).HTTPStatus()
	}
	var content, whole bytes.Buffer
	err := s.templates.ExecuteTemplate(&content, name, p)
	if p.Content = template.HTML(content.String()); err == nil { // a template has escaped it
		err = s.templates.ExecuteTemplate(&whole, "layout", p)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	_, _ = w.Write(bytes.Map(visible, whole.Bytes()))
}

// visible replaces control characters, and the marks that reverse the text after them. People copy commands from here.
func visible(r rune) rune {
	if r != '\n' && r != '\t' && (unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r)) {
		return unicode.ReplacementChar
	}
	return r
}

func (s *Server) servePage(w http.ResponseWriter, req *http.Request, r route) {
	ctx, cancel := context.WithTimeout(req.Context(), readWithin)
	defer cancel()
	p := s.newPage(req)
	p.Title, p.Section, p.Every = r.title, r.section, 1
	if p.Name != "" {
		p.Title += " " + p.Name
	}
	if r.narrow != nil {
		r.narrow(p)
	}
	var err error
	switch p.Overview, err = s.cluster.Overview(ctx, p.Query); {
	case err != nil:
	case p.Cluster.Leader == "":
		r.template = "health" // nothing else is known, and empty lists would lie
	case r.read != nil:
		p.Detail, err = r.read(ctx, s.cluster.Coordinator(), p)
	}
	s.render(w, p, r.template, err)
}

// pager says which rows of a list a page has, and where the others are.
type pager struct {
	First, Last, Total int
	Previous, Next     string
}

// Pager returns the pager of a list with so many rows, or nil if the page has them all.
func (p *page) Pager(total int) *pager {
	from := p.Query.Offset
	if from == 0 && total <= pageRows {
		return nil
	}
	link := func(from int) string {
		path, _, _ := strings.Cut(p.Self, "?")
		return path + "?" + url.Values{"q": {p.Query.Match}, "from": {strconv.Itoa(from)}}.Encode()
	}
	out := &pager{First: min(from+1, total), Last: min(from+pageRows, total), Total: total}
	if from > 0 {
		out.Previous = link(max(0, min(from, total)-pageRows))
	}
	if out.Last < total {
		out.Next = link(out.Last)
	}
	return out
}
