package address

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/resolve"
	workerapi "drover/worker/api"
)

// SpareWorker is the settings of the worker that may name its host's address.
type SpareWorker struct {
	// File is its configuration. It is "" if there is none, or if a flag or a variable overrules one of these settings.
	File                      string
	Listen, Advertise, Tunnel string
}

// lineEdit replaces a line. An empty one stands for none.
type lineEdit struct {
	Old string `json:"old"`
	New string `json:"new"`
}

func reversed(all []lineEdit) (back []lineEdit) {
	for _, e := range all {
		back = append(back, lineEdit{e.New, e.Old})
	}
	return back
}

func (w SpareWorker) port() uint16 {
	_, port := splitPort(w.Listen)
	return port
}

// isAt reports whether the worker is advertised at an address, without looking a name up.
func (w SpareWorker) isAt(addr netip.Addr) bool {
	host, _ := splitPort(w.Advertise)
	at, _ := netip.ParseAddr(host)
	return at == addr
}

// edits returns what has to change in the configuration, so that the worker is at the spare after its next start.
func (w SpareWorker) edits(ctx context.Context, req workerapi.SpareRequest) ([]lineEdit, error) {
	if os.Getenv("INVOCATION_ID") == "" {
		return nil, errs.New(errs.Refused, "systemd does not run it, and it has to be started again").WithNext("run it as the unit drover-worker")
	}
	addr, values := req.Address.Addr(), map[string]string{}
	for key, value := range map[string]string{"listen": w.Listen, "advertise": w.Advertise, "tunnel_address": w.Tunnel} {
		host, port := splitPort(value)
		if !resolve.LeadsTo(ctx, host, addr) && (key != "advertise" || !req.Advertised) {
			continue
		}
		if values[key] = req.Spare.String(); port != 0 {
			values[key] = netip.AddrPortFrom(req.Spare, port).String()
		}
	}
	if values["advertise"] == "" && isConnectedAt(addr, func(port uint16) bool { return port == w.port() }) {
		return nil, errs.New(errs.Refused, "it is advertised as %s, and something forwards that to %s", w.Advertise, addr).
			WithNext("set advertise in its configuration to an address that the host has, and restart it")
	}
	if len(values) == 0 {
		return nil, nil
	}
	text, err := os.ReadFile(w.File)
	if err != nil {
		return nil, errs.New(errs.Refused, "its addresses do not come from a file").
			WithNext("set listen, advertise and tunnel_address only in /etc/drover/worker.yaml, and restart it")
	}
	all, works := editsFor(string(text), values)
	if !works {
		return nil, errs.New(errs.Refused, "drover cannot change %s", w.File).WithNext("write each key with its value on a line of its own")
	}
	return all, nil
}

// editsFor returns the edits that give keys of a YAML text other values, and whether they do.
func editsFor(text string, values map[string]string) (all []lineEdit, works bool) {
	for key, value := range values {
		old := regexp.MustCompile(`(?m)^` + key + `\s*:.*$`).FindString(text)
		all = append(all, lineEdit{old, fmt.Sprintf("%s: %q", key, value)})
	}
	var got map[string]any
	works = yaml.Unmarshal([]byte(edited(text, all)), &got) == nil
	for key, value := range values {
		works = works && got[key] == value
	}
	return all, works
}

// edited applies the edits that a text does not have yet. A line that somebody has changed meanwhile stays.
func edited(text string, all []lineEdit) string {
	lines := strings.Split(text, "\n")
	for _, e := range all {
		switch at := slices.Index(lines, e.Old); {
		case e.Old == "" && !slices.Contains(lines, e.New):
			end := len(lines)
			if lines[end-1] == "" {
				end--
			}
			lines = slices.Insert(lines, end, e.New)
		case e.Old == "" || at < 0:
		case e.New == "":
			lines = slices.Delete(lines, at, at+1)
		default:
			lines[at] = e.New
		}
	}
	return strings.Join(lines, "\n")
}

// restore undoes the edits of a change.
func (w SpareWorker) restore(c change) error {
	return w.edit(func(text string) string { return withoutSpare(edited(text, reversed(c.Lines)), c) })
}

// withoutSpare replaces the spare in the settings that somebody has written anew since a change, as drover join does.
func withoutSpare(text string, c change) string {
	setting := regexp.MustCompile(`(?m)^((?:listen|advertise|tunnel_address)\s*:\s*["']?\[?)` + regexp.QuoteMeta(c.Spare.String()) + `\b`)
	return setting.ReplaceAllString(text, "${1}"+c.Address.Addr().String())
}

func (w SpareWorker) edit(change func(text string) string) error {
	if w.File == "" {
		return nil
	}
	file, err := filepath.EvalSymlinks(w.File)
	var text []byte
	if err == nil {
		text, err = os.ReadFile(file)
	}
	if changed := change(string(text)); err == nil && changed != string(text) {
		err = durable.Rewrite(file, []byte(changed))
	}
	return errs.WrapAs(errs.Failed, err, "change %s", w.File)
}
