package web

import (
	"crypto/subtle"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
)

// policy allows only this server's own files: no inline script or style, no frame around the page.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'self'; form-action 'self'; frame-ancestors 'none'"

// ServeHTTP answers requests that have the secret, and that no other web page has made.
//
// The secret is in the path and not in a cookie: browsers send cookies to every port of a host, and so to the servers
// of the machine's other users.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", policy)
	h.Set("Referrer-Policy", "same-origin") // with no-referrer, forms would send "Origin: null"
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
	if why := s.refusal(r); why != "" {
		http.Error(w, "drover web: "+why, http.StatusForbidden)
		return
	}
	r.Body = http.MaxBytesReader(w, r.Body, 64<<10)
	s.mux.ServeHTTP(w, r)
}

// refusal returns why a request gets no answer, or "".
func (s *Server) refusal(r *http.Request) string {
	secret, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	reads := r.Method == http.MethodGet || r.Method == http.MethodHead
	origin, site := r.Header.Get("Origin"), r.Header.Get("Sec-Fetch-Site")
	followsLink := reads && r.Header.Get("Sec-Fetch-Dest") == "document"
	switch {
	case !isLoopback(r.Host):
		return "the page is served only as localhost or a loopback address"
	case origin != "http://"+r.Host && (origin != "" || !reads),
		(site == "cross-site" || site == "same-site") && !followsLink:
		return "the request does not come from this page"
	case subtle.ConstantTimeCompare([]byte(secret), []byte(s.secret)) != 1:
		return "open the whole address that drover web printed; it changes with each start"
	}
	return ""
}

// isLoopback reports whether a Host header names this machine in a way that no name server can redirect. Any port will
// do, for ssh -L.
func isLoopback(host string) bool {
	name := (&url.URL{Host: host}).Hostname()
	ip, _ := netip.ParseAddr(name)
	return name == "localhost" || ip.IsLoopback()
}
