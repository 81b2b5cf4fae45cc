package rpc

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
)

// inProcess has a handler answer without a connection.
type inProcess struct{ http.Handler }

func (p inProcess) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	p.ServeHTTP(w, httptest.NewRequest(r.Method, r.URL.Path, nil))
	return w.Result(), nil
}

func TestAListMayBeLargerThanAReply(t *testing.T) {
	for _, want := range [][]string{{}, slices.Repeat([]string{strings.Repeat("x", MaxBody/16)}, 17)} {
		mux := http.NewServeMux()
		mux.HandleFunc("GET /all", func(w http.ResponseWriter, _ *http.Request) { ReplyList(w, want, nil) })
		var got []string
		err := List(t.Context(), &http.Client{Transport: inProcess{mux}}, "/all", &got)
		if err != nil || got == nil || !slices.Equal(got, want) {
			t.Errorf("%d of %d values: %v", len(got), len(want), err)
		}
	}
}

func TestAListThatBreaksOffIsAnError(t *testing.T) {
	for _, text := range []string{"", "[", "[1", "[1,", "[1}", "{}", "1"} {
		says := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, text) })
		var got []int
		if err := List(t.Context(), &http.Client{Transport: inProcess{says}}, "/all", &got); err == nil {
			t.Errorf("%q is %v", text, got)
		}
	}
}
