package docker

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestTheModelHasImagesMountsAndContexts(t *testing.T) {
	var m ComposeModel
	err := m.parse("shop", []byte(`{"services": {"web": {"build": {"context": "/srv/$$hop/web/"}, "volumes": [
		{"type": "bind", "source": "/srv/$$hop/conf/", "read_only": true}, {"type": "volume", "source": "data"}]}},
		"secrets": {"a": {"file": "/srv/key"}, "b": {"environment": "B"}}}`))
	want := ComposeModel{Images: []string{"shop-web"}, Contexts: []string{"/srv/$hop/web"}, Mounts: []composeMount{{"/srv/$hop/conf", true, false}, {"/srv/key", true, true}}}
	if want.Services = m.Services; m.Services["web"] == nil {
		t.Error("it lacks the service's text")
	}
	if diff := cmp.Diff(want, m); diff != "" || err != nil || m.parse("shop", []byte("services:")) == nil {
		t.Error(diff, err)
	}
}

func TestWhatComposeReadsForItselfIsNotTheProjects(t *testing.T) {
	p := ComposeProject{Definitions: []string{"/srv/shop/compose.yaml"}}
	got := p.ownFiles([]string{"/opt/plugin", "/srv/shop/compose.yaml.moved", "/etc/localtime", "/proc/self/cgroup", t.TempDir(), "/etc/shop/env", "/root/.docker/config.json"})
	if !slices.Equal(got, []string{"/srv/shop/compose.yaml", "/etc/shop/env"}) {
		t.Errorf("its files are %q", got)
	}
}

func TestAnAnswerHoldsUntilAFileComesOrChanges(t *testing.T) {
	file := t.TempDir() + "/.env"
	missing, present := answer{asked: time.Now(), existed: map[string]bool{file: false}}, answer{asked: time.Now(), existed: map[string]bool{file: true}}
	if !missing.holds() || present.holds() {
		t.Error("without the file, only the answer that has missed it holds")
	}
	if err := os.WriteFile(file, nil, 0o600); err != nil || missing.holds() || present.holds() {
		t.Error("an answer holds after the file was written", err)
	}
}
