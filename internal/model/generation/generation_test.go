package generation

import (
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"drover/internal/errs"
	"drover/internal/rpc"
)

func clientOf(h http.Handler) *http.Client {
	return &http.Client{Transport: transport(func(r *http.Request) (*http.Response, error) {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		return w.Result(), nil
	})}
}

func TestOlderCoordinatorsAreRefusedForGood(t *testing.T) {
	file := filepath.Join(t.TempDir(), "generation")
	g, err := Open(file)
	if err != nil {
		t.Fatal(err)
	}
	begun, ended := make(chan struct{}), false
	slow := g.Handler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		close(begun)
		<-r.Context().Done()
		ended = true
	}))
	go func() { _ = rpc.Call(t.Context(), clientOf(slow), "GET", "/", nil, nil) }()
	<-begun
	if err := g.Raise(t.Context(), 5); err != nil || !ended {
		t.Fatalf("an older call has ended: %t, %v", ended, err)
	}
	for _, c := range []struct {
		n       uint64
		refused bool
	}{{0, true}, {4, true}, {5, false}, {6, false}, {5, true}} {
		if g, err = Open(file); err != nil {
			t.Fatal(err)
		}
		answer := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { Stamp(w.Header(), c.n) })
		for what, client := range map[string]*http.Client{
			"an order": Stamped(clientOf(g.Handler(answer)), c.n), "an answer": g.Client(clientOf(answer)),
		} {
			err := rpc.Call(t.Context(), client, "GET", "/", nil, nil)
			if (err != nil) != c.refused || c.refused && errs.KindOf(err) != errs.Unavailable {
				t.Errorf("%s of generation %d: %v", what, c.n, err)
			}
		}
	}
}
