// Package watching tests drover web in Debian's Chromium, drover metrics with Debian's Prometheus, and drover notify.
// All run on test hosts. The browser's host has no address, so it reaches only what a test serves on its loopback.
package watching

import (
	"bufio"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

var screenshots = flag.String("screenshots", "", "existing directory in which to save a picture of each page")

type object = map[string]any

func must[T any](v T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		fixture.Check(t, err)
		return v
	}
}

// browser drives one tab of Chromium by the DevTools protocol.
type browser struct {
	t       testing.TB
	host    *host.Host
	conn    net.Conn
	replies *bufio.Reader
	session string
	calls   int
	faults  []string // exceptions, and violations of the content security policy
}

// deskHost returns a host with Chromium and Prometheus, and without an address.
func deskHost(t testing.TB, bed *host.Bed) *host.Host {
	return must(bed.Host(t.Context(), "desk", host.Options{With: []string{"watching"}}))(t)
}

func listen(t testing.TB, h *host.Host) net.Listener {
	l := must(h.Listen(t.Context(), "tcp", "127.0.0.1:0"))(t)
	t.Cleanup(func() { l.Close() })
	return l
}

func newBrowser(t testing.TB, h *host.Host) *browser {
	hosttest.Run(t, h, "ip", "link", "set", "eth0", "down") // Chromium fails its requests when a link gets an IPv6 address
	l := listen(t, h)
	// Chromium speaks the protocol on descriptors 3 and 4. Its watchdogs would take a slow machine for a hang.
	hosttest.Start(t, h, "chromium", "bash", "-c", fmt.Sprintf(`exec chromium-headless-shell --remote-debugging-pipe --no-sandbox \
		--disable-gpu --disable-software-rasterizer --disable-gpu-watchdog --disable-hang-monitor --ipc-connection-timeout=600 \
		--disable-background-networking --disable-dev-shm-usage --hide-scrollbars --user-data-dir=/tmp/chromium \
		--allow-pre-commit-input 3<>/dev/tcp/127.0.0.1/%d 4>&3`, l.Addr().(*net.TCPAddr).Port))
	ctx, cancel := context.WithTimeout(t.Context(), hosttest.Patience)
	defer cancel()
	context.AfterFunc(ctx, func() { l.Close() })
	b := &browser{t: t, host: h, conn: must(l.Accept())(t)}
	t.Cleanup(func() {
		if b.conn.Close(); len(b.faults) > 0 {
			t.Errorf("the browser complained: %q", b.faults)
		}
	})
	b.replies = bufio.NewReader(b.conn)
	var tab struct{ TargetID, SessionID string }
	b.do("Target.createTarget", object{"url": "about:blank"}, &tab)
	b.do("Target.attachToTarget", object{"targetId": tab.TargetID, "flatten": true}, &tab)
	b.session = tab.SessionID
	b.do("Runtime.enable", object{}, nil)
	b.do("Log.enable", object{}, nil)
	b.do("Emulation.setFocusEmulationEnabled", object{"enabled": true}, nil)
	b.emulate(1360, "light", true)
	return b
}

func (b *browser) call(method string, params object, result any) error {
	b.t.Helper()
	b.calls++
	request := object{"id": b.calls, "method": method, "params": params}
	if b.session != "" {
		request["sessionId"] = b.session
	}
	b.conn.SetDeadline(time.Now().Add(hosttest.Patience))
	must(b.conn.Write(append(must(json.Marshal(request))(b.t), 0)))(b.t)
	for {
		var reply struct {
			ID                    int
			Method                string
			Params, Result, Error json.RawMessage
		}
		text := must(b.replies.ReadBytes(0))(b.t)
		fixture.Check(b.t, json.Unmarshal(text[:len(text)-1], &reply))
		switch {
		case reply.Method == "Runtime.exceptionThrown", strings.Contains(string(reply.Params), "Content Security Policy"):
			b.faults = append(b.faults, string(reply.Params))
		case reply.ID != b.calls:
		case reply.Error != nil:
			return fmt.Errorf("%s: %s", method, reply.Error)
		default:
			return json.Unmarshal(reply.Result, &result)
		}
	}
}

func (b *browser) do(method string, params object, result any) {
	b.t.Helper()
	fixture.Check(b.t, b.call(method, params, result))
}

// eval returns the value of an expression, or nil if it fails or the page is being replaced.
func (b *browser) eval(expression string) any {
	b.t.Helper()
	var out struct{ Result struct{ Value any } }
	b.call("Runtime.evaluate", object{"expression": expression, "returnByValue": true}, &out)
	return out.Result.Value
}

// await waits until the page has loaded and a condition is true.
func (b *browser) await(format string, args ...any) {
	b.t.Helper()
	condition, held := fmt.Sprintf(format, args...), false
	defer func() {
		if !held {
			b.t.Log(b.eval("location.href + '\\n' + document.body.innerText"))
		}
	}()
	hosttest.Eventually(b.t, condition, func() bool { return b.eval("document.readyState == 'complete' && !!("+condition+")") == true })
	held = true
}

// awaitText waits until an element's text matches a regular expression.
func (b *browser) awaitText(selector, pattern string) {
	b.t.Helper()
	b.await("RegExp(%q, 's').test(document.querySelector(%q)?.innerText ?? '')", pattern, selector)
}

// leave runs f, and waits for the page that it leads to.
func (b *browser) leave(f func()) {
	b.t.Helper()
	b.await("window.left = true")
	f()
	b.await("!window.left")
}

func (b *browser) open(url string) {
	b.t.Helper()
	b.leave(func() { b.do("Page.navigate", object{"url": url}, nil) })
}

// click clicks a link or a button, and waits for the next page.
func (b *browser) click(selector string) {
	b.t.Helper()
	b.leave(func() { b.await("!window.left || (window.clicked ||= !document.querySelector(%q).click())", selector) })
}

// press presses keys: characters, Enter or Escape. It waits for a painted page, because Chromium drops earlier input.
func (b *browser) press(keys ...string) {
	b.t.Helper()
	b.await("performance.getEntriesByName('first-contentful-paint').length")
	for _, key := range keys {
		event := object{"type": "keyDown", "key": key, "text": key}
		switch key {
		case "Enter":
			event["text"], event["windowsVirtualKeyCode"] = "\r", 13
		case "Escape":
			event["text"], event["windowsVirtualKeyCode"] = "", 27
		}
		b.call("Input.dispatchKeyEvent", event, nil) // a key that leaves the page may lose its reply
	}
}

func (b *browser) emulate(width int, scheme string, scripts bool) {
	b.do("Emulation.setDeviceMetricsOverride", object{"width": width, "height": 800, "deviceScaleFactor": 1, "mobile": false}, nil)
	b.do("Emulation.setEmulatedMedia", object{"features": []object{{"name": "prefers-color-scheme", "value": scheme}}}, nil)
	b.do("Emulation.setScriptExecutionDisabled", object{"value": !scripts}, nil)
}

// screenshot saves a picture of the page if the flag asks for that.
func (b *browser) screenshot(name string) {
	if *screenshots == "" {
		return
	}
	var picture struct{ Data []byte }
	clip := b.eval("({x: 0, y: 0, scale: 1, width: innerWidth, height: Math.min(1600, document.documentElement.scrollHeight)})")
	b.do("Page.captureScreenshot", object{"clip": clip, "captureBeyondViewport": true}, &picture)
	fixture.Check(b.t, os.WriteFile(filepath.Join(*screenshots, strings.ReplaceAll(name, "/", "-")+".png"), picture.Data, 0o644))
}
