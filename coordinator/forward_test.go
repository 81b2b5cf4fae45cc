package coordinator

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"drover/coordinator/node"
	"drover/internal/crypto/pki"
	"drover/transfer/link"
)

// A leader that has been restarted still gets forwarded calls, and has no operator in its record until there is a new one.
func TestOnlyALeaderJudgesTheRoleOfAForwardedCall(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		c.waitFor("somebody leads", func() bool { return c.leader() != nil })
		for name, m := range c.coordinators {
			r, got := httptest.NewRequest(http.MethodGet, "/v1/hosts", nil), httptest.NewRecorder()
			r.Header.Set(node.CallerHeader, callers["admin"].String())
			m.Handler().ServeHTTP(got, r.WithContext(link.WithPeer(t.Context(), pki.Coordinator("c2"))))
			if got.Code == http.StatusOK || strings.Contains(got.Body.String(), `"forbidden"`) != (m == c.leader()) {
				t.Errorf("%s, while %s leads: %d %s", name, c.leader().cfg.Name, got.Code, got.Body)
			}
		}
	})
}
