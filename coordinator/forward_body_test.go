package coordinator

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
)

func TestAForwardedRequestSurvivesTheClosingOfItsBody(t *testing.T) {
	body := io.MultiReader(strings.NewReader("{}"), iotest.ErrReader(http.ErrBodyReadAfterClose))
	out := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "http://drover/", body)
	out.ContentLength = 2
	endAtLength(out)
	if err := out.Write(io.Discard); err != nil {
		t.Error(err)
	}
}
