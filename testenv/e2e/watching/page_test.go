package watching

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"regexp"
	"testing"

	"drover/testenv/bench/sample"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/viewstest"
	"drover/views"
	"drover/views/web"
)

const diskFull = "write /var/lib/drover: no space left on device"

// serve serves on a host's loopback until stop is called or the test ends.
func serve(t testing.TB, h *host.Host, handler http.Handler) (url string, stop func()) {
	l := listen(t, h)
	ctx, stop := context.WithCancel(t.Context())
	go views.Serve(ctx, l, handler)
	return "http://" + l.Addr().String(), stop
}

// serveFleet serves the page of a made-up fleet.
func (b *browser) serveFleet(hosts int, text string) (url string, stop func()) {
	s := must(web.New(viewstest.Only(viewstest.New(hosts, text)), web.Options{Control: true}))(b.t)
	url, stop = serve(b.t, b.host, s)
	return url + s.Path(), stop
}

func TestThePageInABrowser(t *testing.T) {
	t.Parallel()
	b := newBrowser(t, deskHost(t, hosttest.Bed(t)))
	everyPageFitsEveryScreen(b)
	keysReachEverything(b)
	textStaysText(b)
	anotherPageGetsNothing(b)
}

// fitsEveryScreen shows the open page, which is light and wide, in both themes and on a narrow screen.
func (b *browser) fitsEveryScreen(name string) {
	b.screenshot(name + "-light-1360")
	light := b.eval("getComputedStyle(document.body).backgroundColor")
	for _, s := range []struct {
		theme string
		width int
	}{{"dark", 1360}, {"dark", 400}, {"light", 400}} {
		b.emulate(s.width, s.theme, true)
		b.await("innerWidth == %d && (getComputedStyle(document.body).backgroundColor == %q) == %t", s.width, light, s.theme == "light")
		b.screenshot(fmt.Sprint(name, "-", s.theme, "-", s.width))
		if b.eval("document.documentElement.scrollWidth <= innerWidth") != true {
			b.t.Errorf("%s is wider than a screen of %d pixels", name, s.width)
		}
	}
	b.emulate(1360, "light", true)
}

func everyPageFitsEveryScreen(b *browser) {
	url, _ := b.serveFleet(12, diskFull)
	for _, page := range append(viewstest.Pages(), "do/migrate/postgres-10", "do/adopt/node-1", "do/maintain/hosts",
		"do/drain/node-1", "do/recover/host/node-0", "do/resume-maintenance/kernel") {
		b.emulate(1360, "light", false)
		b.open(url + page)
		b.await("document.querySelector('main tbody tr, main pre, fieldset') && !document.querySelector('[role=alert]:last-child')")
		b.fitsEveryScreen(cmp.Or(page, "overview"))
	}
	b.emulate(1360, "light", false)
	b.open(url + "workloads")
	b.click("[rel=next]")
	b.awaitText("section footer", "101 to 118 of 118")
	b.emulate(1360, "light", true)
}

func keysReachEverything(b *browser) {
	url, stop := b.serveFleet(12, diskFull)
	b.open(url)
	b.leave(func() { b.press("3") })
	b.press("/", "-", "1")
	b.await("document.querySelectorAll('tbody tr').length == 3 && document.activeElement.value == '-1'")
	b.press("Escape", "j", "j", "j", "k")
	b.eval("document.querySelector('tbody').append(document.querySelector('tbody tr'))") // the next refresh must reorder
	b.await("document.querySelector('tbody tr').id == 'h-node-1' && document.activeElement.innerText == 'node-10'")
	b.leave(func() { b.press("Enter") })
	b.awaitText("h1", "node-10")
	b.press("p", "?")
	b.awaitText("#stale", "paused")
	b.awaitText(":popover-open", "Next and previous row")
	b.screenshot("keys")
	stop()
	b.press("Escape", "p")
	b.awaitText("#stale", "does not answer")
	b.screenshot("stale")
}

func textStaysText(b *browser) {
	const markup = `"></code><em id="chosen">&amp;</em>`
	url, _ := b.serveFleet(4, markup)
	b.open(url + "workload/postgres-10")
	for range 2 { // as it was loaded, and as a refresh brings it back
		b.awaitText("main", regexp.QuoteMeta(markup))
		b.await("!document.getElementById('chosen')")
		b.eval("document.querySelector('main').replaceChildren()")
	}
}

// anotherPageGetsNothing gives a page on another port the whole address.
func anotherPageGetsNothing(b *browser) {
	url, _ := b.serveFleet(4, diskFull)
	other, _ := serve(b.t, b.host, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `<html><form method="post" action="%sdo/cordon/node-2"><button>go</button></form>
			<script>fetch(%[1]q).then(() => document.title = "read", () => document.title = "refused")</script>`, url)
	}))
	b.open(other)
	b.await("document.title == 'refused'")
	b.click("button")
	b.awaitText("body", "does not come from this page")
}

// measure prints the median time to first content of 9 loads, and the bytes of one, without the browser's cache.
func (b *browser) measure(what, url string) {
	b.do("Network.enable", object{}, nil)
	b.do("Network.setCacheDisabled", object{"cacheDisabled": true}, nil)
	var paints []float64
	for range 9 {
		const paint = "performance.getEntriesByName('first-contentful-paint')[0]"
		b.open(url)
		b.await(paint)
		paints = append(paints, b.eval(paint+".startTime").(float64))
	}
	weight := b.eval("performance.getEntries().filter(e => e.initiatorType != 'fetch').reduce((n, e) => n + (e.transferSize ?? 0), 0)")
	sample.Print(what+": first content", "ms", paints...)
	sample.Print(what+": weight", "kB", weight.(float64)/1000)
}

// BenchmarkPage prints how soon pages show, and what they weigh.
func BenchmarkPage(t *testing.B) {
	bed := hosttest.Bed(t)
	b := newBrowser(t, deskHost(t, bed))
	url, _ := b.serveFleet(1000, diskFull)
	for _, page := range []string{"", "hosts", "workloads", "migrations"} {
		b.measure("10,000 made-up workloads, /"+page, url+page)
	}
	b.measure("a real cluster, /", must(newCluster(t, bed).Page(t.Context(), listen(t, b.host)))(t))
}
