// Package calltest tests every call of an API's table by reflection, so that a new call needs no line in a test. Start
// with API.Check.
package calltest

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"reflect"
	"strings"
	"testing"

	"drover/internal/errs"
)

// API describes the two ends of an API whose calls are the methods of S.
type API[S any] struct {
	Client  func(*http.Client) S
	Handler func(S) http.Handler
	// Args has, by method, the first arguments after the context. It is for calls whose handler refuses made-up ones.
	Args map[string][]any
}

// Check makes each call through a handler that serves a second client. The second client must send the same request
// as the first, which shows that the handler called the right method with all arguments. Its error must come back.
//
// The file released has a line for each call of a release: the method, the request and the type of the reply. These
// must not change.
func (a API[S]) Check(t *testing.T, released string) {
	t.Helper()
	lines := map[string]string{}
	for method := range reflect.TypeOf(a.Client(&http.Client{})).Methods() {
		var sent, forwarded, replyType string
		handler := a.Handler(a.Client(&http.Client{Transport: transport(func(r *http.Request) (*http.Response, error) {
			forwarded = describe(r)
			return nil, errs.New(errs.Conflict, "arrived")
		})}))
		client := a.Client(&http.Client{Transport: transport(func(r *http.Request) (*http.Response, error) {
			sent = describe(r)
			reply := httptest.NewRecorder()
			handler.ServeHTTP(reply, r)
			replyType = reply.Header().Get("Content-Type")
			return reply.Result(), nil
		})})
		err := a.Call(t.Context(), client, method.Name)
		if forwarded != sent || errs.KindOf(err) != errs.Conflict {
			t.Errorf("%s sent %q, which arrived as %q: %v", method.Name, sent, forwarded, err)
		}
		lines[method.Name] = fmt.Sprintf("%s %s -> %s\n", method.Name, sent, replyType)
		t.Log(lines[method.Name])
	}
	want, err := os.ReadFile(released)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(want)) {
		if name, _, _ := strings.Cut(line, " "); lines[name] != line {
			t.Errorf("a released call has changed:\nwas %snow %s", line, lines[name])
		}
	}
}

// Call calls a method of s with made-up arguments, and returns its error.
func (a API[S]) Call(ctx context.Context, s S, name string) error {
	method := reflect.ValueOf(s).MethodByName(name)
	args := []reflect.Value{reflect.ValueOf(ctx)}
	for _, given := range a.Args[name] {
		args = append(args, reflect.ValueOf(given))
	}
	for i := len(args); i < method.Type().NumIn(); i++ {
		args = append(args, makeUp(method.Type().In(i), i))
	}
	results := method.Call(args)
	err, _ := results[len(results)-1].Interface().(error)
	return err
}

// makeUp returns a value for the parameter at a position. Strings and numbers differ by position, so that swapped
// arguments show. Structs are zero.
func makeUp(of reflect.Type, position int) reflect.Value {
	v := reflect.New(of).Elem()
	switch {
	case v.CanInt():
		v.SetInt(int64(position))
	case v.CanUint():
		v.SetUint(uint64(position))
	case of.Kind() == reflect.String:
		v.SetString(fmt.Sprintf("m-%d", position)) // valid as a name and as a migration's ID
	case of.Kind() == reflect.Bool:
		v.SetBool(true)
	case of.Kind() == reflect.Slice:
		return reflect.Append(v, makeUp(of.Elem(), position))
	}
	return v
}

// describe returns a request's method, target and body, and leaves the body readable.
func describe(r *http.Request) string {
	var body []byte
	if r.Body != nil {
		body, _ = io.ReadAll(r.Body) // it is in memory
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	return strings.TrimSpace(fmt.Sprintf("%s %s %s", r.Method, r.URL.RequestURI(), body))
}

type transport func(*http.Request) (*http.Response, error)

func (f transport) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }
