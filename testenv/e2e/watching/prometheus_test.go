package watching

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"drover/internal/model/migration"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/viewstest"
	"drover/views"
	"drover/views/metrics"
)

type prometheus struct {
	t      *testing.T
	client *http.Client
}

// startPrometheus starts a Prometheus that scrapes one target and evaluates drover's rules.
func startPrometheus(t *testing.T, h *host.Host, target string) prometheus {
	write(t, h, "/tmp/rules.yaml", metrics.Rules)
	write(t, h, "/tmp/prometheus.yml", fmt.Sprintf(`
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [rules.yaml]
scrape_configs: [{job_name: drover, static_configs: [{targets: [%q]}]}]`, target))
	hosttest.Start(t, h, "prometheus", "prometheus", "--config.file=/tmp/prometheus.yml", "--storage.tsdb.path=/tmp/tsdb",
		"--web.listen-address=127.0.0.1:9090", "--scrape.discovery-reload-interval=100ms")
	return prometheus{t, &http.Client{Timeout: hosttest.Patience, Transport: &http.Transport{DialContext: h.Dial, DisableKeepAlives: true}}}
}

func write(t testing.TB, h *host.Host, file, text string) {
	fixture.Check(t, os.WriteFile(h.Path(file), []byte(text), 0o600))
}

// await waits until a query returns a number.
func (p prometheus) await(query string) {
	p.t.Helper()
	hosttest.Eventually(p.t, query, func() bool {
		resp, err := p.client.Get("http://127.0.0.1:9090/api/v1/query?query=" + url.QueryEscape(query))
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		var out struct {
			Error string
			Data  struct{ Result []struct{ Value [2]any } }
		}
		if json.NewDecoder(resp.Body).Decode(&out); resp.StatusCode == http.StatusBadRequest {
			p.t.Fatalf("%s: %s", query, out.Error)
		}
		return len(out.Data.Result) > 0 && out.Data.Result[0].Value[1] != "NaN"
	})
}

func TestPrometheusEvaluatesEveryQuery(t *testing.T) {
	t.Parallel()
	h := deskHost(t, hosttest.Bed(t))
	fleet, ended := viewstest.Only(viewstest.New(4, diskFull).WithCrashes()), 0
	exporter := metrics.New(func(ctx context.Context) (views.Snapshot, error) {
		s, err := fleet.Snapshot(ctx)
		if ended++; err == nil { // a move ends between any two scrapes
			s.Moves[2].ID = migration.ID(fmt.Sprint("new-", ended))
		}
		return s, err
	}, slog.Default())
	address, _ := serve(t, h, exporter.Handler())
	target := strings.TrimPrefix(address, "http://")
	p := startPrometheus(t, h, target)

	write(t, h, "/tmp/scrape", string(must(exporter.Scrape(t.Context()))(t)))
	hosttest.Run(t, h, "sh", "-c", "promtool check metrics </tmp/scrape") // the conventions for names and units
	cases := string(must(os.ReadFile("testdata/alerts.yaml"))(t))
	write(t, h, "/tmp/alerts.yaml", cases)
	hosttest.Run(t, h, "promtool", "test", "rules", "/tmp/alerts.yaml")
	for _, alert := range regexp.MustCompile(`alert: (\w+)`).FindAllStringSubmatch(metrics.Rules, -1) {
		if !strings.Contains(cases, `alertname="`+alert[1]+`"`) {
			t.Errorf("no case makes %s fire", alert[1])
		}
	}

	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	fixture.Check(t, json.Unmarshal([]byte(metrics.Dashboard), &dashboard))
	var queries []string
	for _, panel := range dashboard.Panels {
		for _, q := range panel.Targets {
			queries = append(queries, strings.ReplaceAll(q.Expr, "$instance", target))
		}
	}
	if n := strings.Count(metrics.Dashboard, `"expr"`); n == 0 || n != len(queries) {
		t.Fatalf("found %d of the dashboard's %d queries", len(queries), n)
	}
	// The cases make up their series. The exporter must have those that the rules select.
	selectors := regexp.MustCompile(`drover_\w+(\{[^}]*\})?`).FindAllString(metrics.Rules, -1)
	for _, q := range slices.Concat(queries, selectors) {
		p.await(q)
	}
	p.await(`ALERTS{alertname="DroverError", code="host-silent", name="node-0"}`)
}
