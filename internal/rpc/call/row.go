// Package call builds the tables of drover's two APIs. One row of a table declares one call for both ends:
//
//	callRemove = call.NameBody(row("POST /v1/workloads/{name}/remove", NeedOperator), Calls.Remove)
//
// This adds a handler that calls the server's Remove method, and returns the function with which a client sends the
// request. The types of the request and the reply come from the method, so the two ends cannot disagree.
//
// Choose the function by the method's signature:
//
//	arguments after ctx    returns (T, error)    returns error      takes a func(T) error last
//	none                   Plain, List           -                  PlainStream
//	a name or an ID        Name                  NameNoReply        NameStream
//	one JSON value         Body                  BodyNoReply        BodyStream
//	both                   NameBody              NameBodyNoReply    NameBodyStream
//
// For a method with more arguments, pass a function literal that takes them out of one struct. Package rpc does the
// encoding. Start with Row.
package call

import (
	"net/http"
	"net/url"
	"strings"
)

// Serve registers the handler of one call, which server answers.
type Serve[S any] func(mux *http.ServeMux, pattern string, server S)

// Row says where a call is found, and which table it belongs to. S is the interface that has the API's methods.
type Row[S any] struct {
	// Pattern is as for http.ServeMux, with a method and at most one wildcard. The wildcard carries the call's name
	// argument, such as the name of a workload or the ID of a migration.
	Pattern string
	// Add adds the call's handler to the table.
	Add func(Serve[S])

	query string             // the query parameter that carries the name, if there is no wildcard
	check func(string) error // nil accepts any name
}

// CheckName returns a row whose handler validates the name with check before it calls the server. A nil check accepts
// any name.
func (r Row[S]) CheckName(check func(name string) error) Row[S] {
	r.check = check
	return r
}

// NameInQuery returns a row that sends the name as a query parameter, where it may be empty or have slashes.
func (r Row[S]) NameInQuery(parameter string) Row[S] {
	r.query = parameter
	return r
}

// Method returns the HTTP method of the call.
func (r Row[S]) Method() string {
	method, _, _ := strings.Cut(r.Pattern, " ")
	return method
}

// Target returns the path and query of a request for name.
func (r Row[S]) Target(name string) string {
	before, wildcard, after := r.splitPath()
	switch {
	case wildcard != "":
		return before + url.PathEscape(name) + after
	case r.query != "":
		return before + "?" + r.query + "=" + url.QueryEscape(name)
	}
	return before
}

// NameOf returns the validated name in a request, or "" if the call takes none.
func (r Row[S]) NameOf(req *http.Request) (name string, err error) {
	if _, wildcard, _ := r.splitPath(); wildcard != "" {
		name = req.PathValue(wildcard)
	} else if r.query != "" {
		name = req.URL.Query().Get(r.query)
	}
	if r.check != nil {
		err = r.check(name)
	}
	return name, err
}

// splitPath cuts the pattern's path at its wildcard. If there is none, before is the whole path.
func (r Row[S]) splitPath() (before, wildcard, after string) {
	_, path, _ := strings.Cut(r.Pattern, " ")
	before, rest, _ := strings.Cut(path, "{")
	wildcard, after, _ = strings.Cut(rest, "}")
	return before, wildcard, after
}
