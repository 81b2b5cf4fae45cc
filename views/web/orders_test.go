package web

import (
	"context"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"drover/coordinator/api"
	"drover/views/viewstest"
	workerapi "drover/worker/api"
)

// noted is a cluster, and its orders, that notes what would change something.
type noted struct {
	api.Calls
	done string
	hold chan struct{} // a restart waits for it
}

func (n *noted) Adopt(_ context.Context, u api.Unmanaged, _ io.Writer) error {
	for _, s := range u.Services {
		if s.Spec != nil {
			n.done += s.Spec.Name + "@" + s.Spec.Address + " "
		}
	}
	return nil
}

func (n *noted) RestartSet(ctx context.Context, name string, _ time.Duration, _ io.Writer) error {
	<-n.hold
	n.done += name
	return ctx.Err()
}

func (n *noted) Prepare(_ context.Context, host string, req api.PrepareRequest, send func(api.Preparation) error) error {
	if !req.DryRun {
		n.done += host
	}
	left := []workerapi.Missing{{Name: "<em>", ByHand: "add it"}}
	return send(api.Preparation{Host: host, Missing: left, Left: left})
}

func (n *noted) Maintain(ctx context.Context, spec api.MaintenanceSpec, dryRun bool) (api.Maintenance, error) {
	if !dryRun {
		n.done += fmt.Sprint(spec.Name, spec.Hosts, spec.Command, spec.NoReboot)
	}
	return n.Calls.Maintain(ctx, spec, dryRun)
}

// withOrders runs a test with a function that posts a form, and returns the page that follows once nothing more happens.
func withOrders(t *testing.T, f func(t *testing.T, s *Server, n *noted, post func(string, url.Values) string)) {
	synctest.Test(t, func(t *testing.T) {
		n := &noted{Calls: viewstest.New(4, ""), hold: make(chan struct{})}
		s := newServer(t, n, true)
		s.options.Orders = n
		f(t, s, n, func(path string, form url.Values) string {
			r, w := httptest.NewRequest(http.MethodPost, origin+s.Path()+path, strings.NewReader(form.Encode())), httptest.NewRecorder()
			r.Header = http.Header{"Origin": {origin}, "Content-Type": {"application/x-www-form-urlencoded"}}
			s.ServeHTTP(w, r)
			synctest.Wait()
			page := w.Body.String()
			if w.Code == http.StatusSeeOther {
				_, page = ask(s, "GET", w.Header().Get("Location"))
			}
			if strings.Contains(page, "<em>") || strings.Contains(page, "template:") {
				t.Errorf("%s: %s", path, page)
			}
			return page
		})
	})
}

// fieldsOf returns the values in a page's forms.
func fieldsOf(page string) url.Values {
	form := url.Values{}
	for _, m := range regexp.MustCompile(`name="([^"]*)" value="([^"]*)"`).FindAllStringSubmatch(page, -1) {
		form.Add(m[1], html.UnescapeString(m[2]))
	}
	return form
}

func TestOnlyWhatWasShownAndChosenIsAdopted(t *testing.T) {
	withOrders(t, func(t *testing.T, s *Server, n *noted, post func(string, url.Values) string) {
		_, page := ask(s, "GET", "do/adopt/node-1")
		set := fieldsOf(page).Get("service")
		for _, bad := range []url.Values{{}, {"service": {set, "gone"}}, {"service": {set}, "address-mariadb": {"<em>"}}} {
			if page := post("do/adopt/node-1", bad); n.done != "" || !strings.Contains(page, `role="alert"`) {
				t.Errorf("%v adopted %q", bad, n.done)
			}
		}
		if page := post("do/adopt/node-1", url.Values{"service": {set}, "address-nginx": {"10.0.0.5/24"}}); n.done != "nginx@10.0.0.5/24 mariadb@ " {
			t.Errorf("adopted %q: %s", n.done, page)
		}
	})
}

func TestTheRestartOfASetOutlastsItsRequestAndADoubleClick(t *testing.T) {
	withOrders(t, func(t *testing.T, s *Server, n *noted, post func(string, url.Values) string) {
		post("do/restart-set/my_shop", nil)
		during := post("do/restart-set/my_shop", nil)
		close(n.hold)
		synctest.Wait()
		if _, after := ask(s, "GET", "doing/restart-set/my_shop"); n.done != "my_shop" || !strings.Contains(during, ">under way<") || !strings.Contains(after, ">done<") {
			t.Errorf("restarted %q: %s", n.done, after)
		}
	})
}

func TestAHostThatStillLacksSomethingIsNotCalledPrepared(t *testing.T) {
	withOrders(t, func(t *testing.T, s *Server, n *noted, post func(string, url.Values) string) {
		if _, page := ask(s, "GET", "do/prepare/node-1"); n.done != "" || !strings.Contains(page, "By hand: add it") {
			t.Error(page)
		}
		if page := post("do/prepare/node-1", nil); n.done != "node-1" || !strings.Contains(page, ">failed<") {
			t.Error(page)
		}
	})
}

func TestAMaintenanceStartsOnlyAsItWasPlanned(t *testing.T) {
	withOrders(t, func(t *testing.T, s *Server, n *noted, post func(string, url.Values) string) {
		const path, command = "do/maintain/hosts", `echo "<em>" && true`
		form := url.Values{"host": {"node-1", "node-2"}, "by": {"1"}, "command": {command}, "no-reboot": {"on"}}
		post(path, form)
		form.Set(stepField, "plan")
		if _, page := ask(s, "GET", path+"?"+form.Encode()); fieldsOf(page).Get("command") != "" {
			t.Error("a link has proposed a command")
		}
		plan := post(path, form)
		form = fieldsOf(plan)
		if changed := post(path, form); n.done != "" || !strings.Contains(plan, "set of 3") || fieldsOf(changed).Get("command") != command {
			t.Fatalf("started %q after %s", n.done, plan)
		}
		form.Del(stepField)
		if post(path, form); n.done != "maint-1[node-1 node-2]"+command+"true" {
			t.Errorf("started %q", n.done)
		}
	})
}
