package call

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// Table has the routes of an API whose calls are the methods of the interface S.
type Table[S any] []Route[S]

// Route returns the route of a method of S.
func (t Table[S]) Route(name string) *Route[S] {
	return &t[slices.IndexFunc(t, func(r Route[S]) bool { return r.Name == name })]
}

// Route is the declaration of one call. Its fields are the parts of the directive.
type Route[S any] struct {
	Name    string
	Method  any // the method expression, such as Calls.Stop
	Pattern string
	Query   string
	Fields  []string // nil if there are no braces
	Need    string
	List    bool
	Stream  bool
	// ByHand answers an irregular call. The name from the request has been validated.
	ByHand func(server S, name string, w http.ResponseWriter, r *http.Request)
}

// HTTPMethod returns the first word of the pattern.
func (r *Route[S]) HTTPMethod() string {
	method, _, _ := strings.Cut(r.Pattern, " ")
	return method
}

// Target returns the path and query of a request for name.
func (r *Route[S]) Target(name string) string {
	before, wildcard, after := r.splitPath()
	switch {
	case wildcard != "":
		return before + url.PathEscape(name) + after
	case r.Query != "":
		return before + "?" + r.Query + "=" + url.QueryEscape(name)
	}
	return before
}

// hasName reports whether the target carries the first argument.
func (r *Route[S]) hasName() bool { return r.Query != "" || strings.Contains(r.Pattern, "{") }

// nameIn returns the name in a request, or "" if the call takes none. It validates the value of a wildcard.
func (r *Route[S]) nameIn(req *http.Request, valid Validator) (string, error) {
	before, wildcard, _ := r.splitPath()
	switch {
	case wildcard != "":
		name := req.PathValue(wildcard)
		return name, valid(before, name)
	case r.Query != "":
		return req.URL.Query().Get(r.Query), nil
	}
	return "", nil
}

// Validator checks a name that follows prefix in a path, such as "/v1/hosts/".
type Validator func(prefix, name string) error

// splitPath cuts the pattern's path at its wildcard. If there is none, before is the whole path.
func (r *Route[S]) splitPath() (before, wildcard, after string) {
	_, path, _ := strings.Cut(r.Pattern, " ")
	before, rest, _ := strings.Cut(path, "{")
	wildcard, after, _ = strings.Cut(rest, "}")
	return before, wildcard, after
}
