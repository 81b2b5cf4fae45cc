// Package web serves the operator's page. Pages are rendered here and are complete without JavaScript; the script only
// fetches the same page again, and adds keys.
//
// Start with New. guard.go says who gets an answer, pages.go what each page reads, actions.go what --control allows, and
// questions.go how an action is confirmed. Whatever takes several steps is an operation, which the leader runs.
package web

import (
	"bytes"
	"context"
	"crypto/rand"
	"embed"
	"errors"
	"html/template"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"

	"golang.org/x/sync/singleflight"

	"drover/coordinator/api"
	"drover/coordinator/operation"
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
}

// Server is the page's handler.
type Server struct {
	cluster   *views.Cluster
	options   Options
	secret    string
	templates *template.Template
	mux       *http.ServeMux
	recent    *recent
	acting    singleflight.Group
	sent      sentForms
	here      func() api.Calls // see operating
}

// New returns a server with a new secret.
func New(cluster *views.Cluster, o Options) (*Server, error) {
	t, err := template.New("").Funcs(templateFuncs()).ParseFS(files, "templates/*.html")
	if err != nil {
		return nil, errs.New(errs.Failed, "parse the page's templates: %w", err)
	}
	s := &Server{cluster: cluster, options: o, secret: rand.Text(), templates: t, mux: http.NewServeMux()}
	s.recent = &recent{answers: map[string]answer{}}
	s.here = sync.OnceValue(func() api.Calls { return operation.Here(context.Background(), cluster.Coordinator()) })
	get := func(path string, h http.HandlerFunc) { s.mux.HandleFunc("GET "+s.Path()+path, h) }
	for _, r := range routes {
		get(r.path, func(w http.ResponseWriter, req *http.Request) { s.servePage(w, req, r) })
	}
	get("do/{action}/{name...}", s.serveQuestion)
	s.mux.HandleFunc("POST "+s.Path()+"do/{action}/{name...}", s.serveQuestion)
	get("assets/{file}", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "private, max-age=86400") // the address changes with each start
		http.ServeFileFS(w, r, files, "assets/"+r.PathValue("file"))
	})
	get("", func(w http.ResponseWriter, r *http.Request) {
		s.fail(w, s.newPage(r), errs.New(errs.NotFound, "there is no such page"))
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
	Filter  string
	Offset  int // of the first row of its list
	Every   int // seconds between refreshes; 0 is never
	Detail  any
	Content template.HTML

	Buttons    []button        // for the thing that it is about
	Operations []api.Operation // see readOpenOperations
	Sent       *sentForm       // the form that it leads back to

	operating api.Operating
	recent    *recent
	sent      *sentForms
}

func (s *Server) newPage(r *http.Request) *page {
	q := r.URL.Query()
	offset, _ := strconv.ParseUint(q.Get("from"), 10, 30) // nonsense is the first page
	p := &page{
		Base: s.Path(), Self: r.URL.RequestURI(), Control: s.options.Control, Name: r.PathValue("name"),
		Filter: q.Get("q"), Offset: int(offset), recent: s.recent, sent: &s.sent,
	}
	p.Query = api.OverviewQuery{Rows: pageRows, Offset: p.Offset, Match: p.Filter, Sets: true}
	return p
}

// matches reports whether the page's filter keeps a row with this text.
func (p *page) matches(text string) bool {
	return strings.Contains(strings.ToLower(text), strings.ToLower(p.Filter))
}

// fail sends a page that shows an error.
func (s *Server) fail(w http.ResponseWriter, p *page, err error) {
	if errors.Is(err, context.DeadlineExceeded) {
		err = errs.New(errs.Unavailable, "the cluster has not answered in time").WithNext("drover status")
	}
	p.Detail = err
	s.render(w, p, "error", errs.KindOf(err).HTTPStatus())
}

func (s *Server) render(w http.ResponseWriter, p *page, name string, status int) {
	var content, whole bytes.Buffer
	err := s.templates.ExecuteTemplate(&content, name, p)
	if err == nil {
		p.Content = template.HTML(content.String()) //nolint:gosec // a template has escaped it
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
	p.Overview, err = s.cluster.Overview(ctx, p.Query)
	forgetUnmeasured(&p.Overview)
	p.operating = s.operating(p.Cluster)
	switch {
	case err != nil:
	case p.Cluster.Leader == "":
		r.template = "health" // nothing else is known, and empty lists would lie
	case r.read != nil:
		p.Detail, err = r.read(ctx, s.cluster.Coordinator(), p)
	}
	if err != nil {
		s.fail(w, p, err)
		return
	}
	s.render(w, p, r.template, http.StatusOK)
}

// pager says which rows of a list a page has, and where the others are.
type pager struct {
	First, Last, Total int
	Previous, Next     string
}

// Pager returns the pager of a list with so many rows, or nil if the page has them all.
func (p *page) Pager(total int) *pager {
	from := p.Offset
	if from == 0 && total <= pageRows {
		return nil
	}
	link := func(from int) string {
		path, _, _ := strings.Cut(p.Self, "?")
		return path + "?" + url.Values{"q": {p.Filter}, "from": {strconv.Itoa(from)}}.Encode()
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
