package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

// typist types commands at a fake cluster, in this process.
type typist struct {
	config string
	values map[string]string // for placeholders; see fill
}

// withTypist calls f with a typist for a cluster.
func withTypist(t *testing.T, cluster func(*fake) api.Coordinator, f func(typist)) {
	t.Helper()
	dir := t.TempDir()
	key, err := pki.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"script.txt": "type\n", "key.pub": pki.Format(key.PublicKey()), "env": "A=b\n",
		"plan.yaml": "name: friday\nmigrations: [{workload: web, to: beta}]\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	values := map[string]string{
		"--role": "operator", "token new --role": "worker", "join --role": "worker", "--moving": "2", "--every": "1m", "--pid": "1",
		"--unpublish": "6379", "--dir": "/var/tmp/web", "--point": "2026-03-07T12:00:00Z", "--address": "10.0.0.50/24", "--cron": "0 3 * * *",
		"--key": filepath.Join(dir, "key.pub"), "--env-file": filepath.Join(dir, "env"), "--rootfs": "/srv/root", "--remove-volume": "/srv/web",
		"--host": "alpha", "--off": "alpha", "--to": "beta", "--vouch": "beta", "--take": "/srv/web", "resolve --off": "beta",
		"cluster recovery-key": filepath.Join(dir, "recovery.key"), "resolve --" + filled: "--" + string(api.TargetIsDead),
		"adopt " + filled + "=ADDRESS/PREFIX": "nginx=10.0.0.50/24",

		"list points --from": "s3://backups", "--offsite-every": "10m", "--offsite": "s3://backups",
		"apply": filepath.Join(dir, "plan.yaml"), "config sample": "worker", "plan limit": "20", filled + "=VALUE": "rack=a1",
	}
	testscript.Run(t, testscript.Params{
		Dir:   dir,
		Setup: func(env *testscript.Env) error { return serve(env, cluster(newFake(env.WorkDir))) },
		Cmds: map[string]func(*testscript.TestScript, bool, []string){"type": func(ts *testscript.TestScript, _ bool, _ []string) {
			f(typist{filepath.Join(ts.Getenv("HOME"), ".config", "drover", "client.yaml"), values})
		}},
	})
}

var placeholder = regexp.MustCompile(filled + `|^[A-Z]+$|\bNAME$`)

// fill returns a suggestion's words with values for its placeholders. A value is looked up by the flag before it, by the
// placeholder and by the verb. The default is a name.
func (ty typist) fill(s suggestion) []string {
	words := strings.Fields(s.cmd.CommandPath())[1:]
	verb := strings.Join(words, " ")
	for _, word := range s.words {
		if before := words[len(words)-1]; placeholder.MatchString(word) {
			keys := []string{verb + " " + before, verb + " " + word, before, word, verb}
			if i := slices.IndexFunc(keys, func(k string) bool { return ty.values[k] != "" }); i >= 0 {
				word = ty.values[keys[i]]
			} else {
				word = placeholder.ReplaceAllString(word, "web")
			}
		}
		words = append(words, word)
	}
	return words
}

// firstWords is an output that ends its command, which may go on for ever, once that has printed something.
type firstWords struct {
	mu  sync.Mutex
	end func()
	strings.Builder
}

func (w *firstWords) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.end()
	return w.Builder.Write(p)
}

// misuse returns an error if a command is refused as a mistake in its use. Whether it succeeds depends on what the cluster
// is doing. One that would make something of this machine is only read.
func (ty typist) misuse(words []string) error {
	cmd, args, err := newRoot(&app{}).Find(words)
	if err != nil {
		return err
	}
	if isFamily(cmd) && !slices.Contains(words, "--help") {
		return errors.New("it only prints its help")
	}
	if !asksCluster(cmd) {
		cmd.InitDefaultHelpFlag()
		if err := cmd.ParseFlags(args); err != nil || cmd.Flags().Changed("help") {
			return err
		}
		return cmd.ValidateArgs(cmd.Flags().Args())
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	said := &firstWords{end: cancel}
	a := &app{in: strings.NewReader(""), out: said, err: said, width: func() int { return 80 }}
	if a.run(ctx, append([]string{"--config", ty.config}, words...)) == errs.Invalid.ExitCode() && !strings.Contains(said.String(), "nobody to ask") {
		return errors.New(strings.TrimSpace(said.String()))
	}
	return nil
}

// problems returns what is wrong with the commands that a message suggests, and how many those are. tried has the
// results of the commands that were typed before.
func (ty typist) problems(root *cobra.Command, m message, tried map[string]error) (all []string, n int) {
	for _, s := range suggestions(root, m.text) {
		if s.cmd == root {
			if m.advice && s.leads && !slices.Contains(s.words, "--help") && !strings.HasPrefix(s.prose, "keeper ") {
				all = append(all, fmt.Sprintf("drover %s: this begins with no verb", strings.Join(append(s.words, s.prose), " ")))
			}
			continue
		}
		words := ty.fill(s)
		line := strings.Join(words, " ")
		if _, done := tried[line]; !done {
			tried[line] = ty.misuse(words)
		}
		if n++; tried[line] != nil {
			all = append(all, fmt.Sprintf("drover %s: %v", line, tried[line]))
		}
	}
	return all, n
}

func TestEveryCommandThatAMessageSuggestsCanBeTyped(t *testing.T) {
	all := messages(t)
	withTypist(t, func(f *fake) api.Coordinator { return obliging{f} }, func(ty typist) {
		root, tried, found := newRoot(&app{}), map[string]error{}, 0
		for _, m := range all {
			problems, n := ty.problems(root, m, tried)
			for _, p := range problems {
				t.Errorf("%s: %s", m.at, p)
			}
			found += n
		}
		if t.Logf("%d suggestions, %d different ones", found, len(tried)); found < 300 {
			t.Errorf("only %d suggestions were found", found)
		}
		for text, wrong := range map[string]bool{
			"drover run § starts its program anew":             true,
			"drover restore § brings it back":                  true,
			"drover show § §":                                  true,
			"try drover migrate § --towards §":                 true,
			"see `drover shwo §`":                              true,
			"drover §s lists them":                             true,
			"drover plan list":                                 true,
			"drover list hosts, then drover drain":             true,
			"drover protect § --every often":                   true,
			"drover show § says where; or drover rm --force §": false,
		} {
			if problems, _ := ty.problems(root, message{text: text, advice: true}, tried); len(problems) > 0 != wrong {
				t.Errorf("of %q the test finds %q", text, problems)
			}
		}
	})
}

// noting is a cluster that only notes what it is asked to start.
type noting struct {
	*fake
	asked chan api.RunRequest
}

func (n noting) Run(_ context.Context, req api.RunRequest) (api.Workload, error) {
	n.asked <- req
	return api.Workload{}, errs.New(errs.Refused, "noted")
}

func TestTheCommandThatStartsALostWorkloadAnewHasAllOfItsSpec(t *testing.T) {
	volumes := []workload.Volume{{Host: "/srv/a b", Inside: "/srv/a b"}, {Host: "/nas", Inside: "/nas", Shared: true}}
	specs := []workload.Spec{
		{Kind: workload.Run, Command: []string{"sh", "-c", "echo $HOME; sleep 1"}, Tmp: workload.Own, Run: workload.Hosts, Init: true, NoIOUring: true, FindVolumes: true},
		{
			Kind: workload.Run, Env: []string{"A=b"}, Dir: "/data", User: "7:7", UserName: "lp", Rootfs: "/srv/root", Tmp: workload.Own, Volumes: volumes,
			Address: "10.0.0.50/24", Gateway: "10.0.0.1", Link: "eth1", Limits: workload.Limits{Memory: 1<<30 + 4096, CPU: 1.5, Pids: 99, CPUWeight: 7},
			Restart: workload.OnFailure, Resolved: &workload.Resolved{Groups: []int{7}},
		},
		{Kind: workload.Adopt, Find: workload.Find{Unit: "postgresql@17-main.service"}, Volumes: volumes, Address: "10.0.0.50/24"},
		{Kind: workload.Adopt, Find: workload.Find{Container: "podman:web"}, FindVolumes: true, Fallback: workload.Stay},
		{Kind: workload.Adopt, Find: workload.Find{Cgroup: "/web.slice"}, ResetConnections: true, Jobs: []string{"a.timer:stay", "/etc/crontab#a b"}},
		{Kind: workload.Adopt, Find: workload.Find{Pid: 1}, Revision: 3, Accepted: []string{"stays:/srv/a b"}},
		{Kind: workload.Run, Command: []string{"x"}, Tmp: workload.Own, Run: workload.Hosts, Network: "inner", Address: "fd00::5/128", Publish: []workload.Port{{Host: 80, Inside: 8080}, {Host: 53, Inside: 53, UDP: true}}},
	}
	for i := range specs {
		specs[i].Name = "web"
	}
	for i, field := range reflect.VisibleFields(reflect.TypeFor[workload.Spec]()) {
		// Kubernetes starts a pod anew, so no command is shown for one.
		if field.Name != "Pod" && !slices.ContainsFunc(specs, func(s workload.Spec) bool { return !reflect.ValueOf(s).Field(i).IsZero() }) {
			t.Errorf("no spec here has the field %s: see that startLine knows it", field.Name)
		}
	}
	asked := make(chan api.RunRequest, 1)
	withTypist(t, func(f *fake) api.Coordinator { return noting{f, asked} }, func(ty typist) {
		for _, spec := range specs {
			line := render.StartLine(spec, "alpha")
			verb, _, _ := newRoot(&app{}).Find([]string{string(spec.Kind)})
			if err := ty.misuse(ty.fill(suggestion{cmd: verb, words: commands(line)[0][2:]})); err != nil {
				t.Errorf("%s: %v", line, err)
			} else if got := <-asked; !same(got.Spec, spec.Unresolved()) || !same(spec.Unresolved(), got.Spec) || got.Host != "alpha" {
				t.Errorf("%s asks for %+v", line, got)
			}
		}
	})
}

var flagInText = regexp.MustCompile(`(?:^|[ (])--([a-z][a-z-]*[a-z])\b`)

func TestEveryFlagThatAdviceNamesExists(t *testing.T) {
	known := map[string]bool{"help": true}
	var collect func(*cobra.Command)
	collect = func(cmd *cobra.Command) {
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) { known[f.Name] = true })
		for _, c := range cmd.Commands() {
			collect(c)
		}
	}
	collect(newRoot(&app{}))
	for _, m := range messages(t) {
		for _, named := range flagInText.FindAllStringSubmatch(m.text, -1) {
			if m.advice && !known[named[1]] && !otherPrograms.MatchString(m.text) {
				t.Errorf("%s: no verb has the flag --%s", m.at, named[1])
			}
		}
	}
}

// otherPrograms matches advice whose flags may be another program's.
var otherPrograms = regexp.MustCompile(`\b(podman|kubectl|systemctl|journalctl|rsync|unshare|criu|CRIU)\b`)
