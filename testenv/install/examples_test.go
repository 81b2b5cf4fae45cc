package install

import (
	"bufio"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/rootfs"
)

// elsewhere are the examples that testdata/examples.txt does not have, and where what they do is tried.
var elsewhere = map[string]string{
	"drover web":                                                   "testenv/e2e/watching",
	"drover metrics":                                               "cmd/drover, views.txtar",
	"drover metrics --listen 127.0.0.1:7290":                       "testenv/e2e/watching",
	"drover metrics --rules > drover.rules.yml":                    "cmd/drover, views.txtar",
	"drover metrics --dashboard > drover.json":                     "cmd/drover, views.txtar",
	`drover notify --test --command 'printf "%s\n" "$EVENT_TEXT"'`: "cmd/drover, views.txtar",

	"drover notify --only problem,plan --state notify.json --command 'cat >> events.json'": "testenv/e2e/watching",

	"drover doctor --unit postgresql@17-main.service --host alpha --to beta": "cmd/drover, trying.txtar",
	"drover rearm postgresql@17-main.service --host alpha":                   "cmd/drover, trying.txtar",
	"drover rearm postgresql@17-main.service --host alpha --old-data":        "cmd/drover, trying.txtar",

	"drover exec -i --user postgres db -- psql -h 127.0.0.1 shop < dump.sql": "testenv/e2e/programs, exec_test.go",

	"drover migrate web --to beta --with shop,cache": "TestASiteOnLoopbackIsDrainedUnderLoad",

	"drover discover":                                                  "TestAHostsServicesAreFoundAndAdopted",
	"drover discover alpha --own":                                      "TestAHostsServicesAreFoundAndAdopted",
	"drover host keep alpha exim4 'backup-*'":                          "cmd/drover, discover.txtar",
	"drover host keep alpha exim4 --remove":                            "cmd/drover, discover.txtar",
	"drover cluster unmanaged refuse":                                  "cmd/drover, discover.txtar",
	"drover cluster unmanaged --own 'zabbix-agent*' --not-own rpcbind": "cmd/drover, discover.txtar",

	"drover adopt --all --address nginx=10.0.0.5/24 --spare 10.0.0.99 --dry-run": "testenv/e2e/hostaddress",

	"drover release --all --dry-run": "cmd/drover, leaving.txtar",
	"drover release --all":           "cmd/drover, leaving.txtar",

	"drover prepare beta --dry-run": "cmd/drover, prepare.txtar",
	"drover prepare beta":           "cmd/drover, prepare.txtar",
	"drover prepare beta web":       "cmd/drover, prepare.txtar",

	"drover list local beta":                                   "cmd/drover, local.txtar",
	"drover list local beta --verbose":                         "cmd/drover, local.txtar",
	"drover decide beta --take /srv/media":                     "cmd/drover, local.txtar",
	"drover decide beta --stay /var/backups/old /root/scratch": "cmd/drover, local.txtar",
	"drover decide beta --forget /root/scratch":                "cmd/drover, local.txtar",
	"drover decide beta --stay-all":                            "cmd/drover, local.txtar",

	"drover host stopping --within 5m": "testenv/e2e/programs, shutdown_test.go",
	"drover host started":              "testenv/e2e/programs, shutdown_test.go",

	"drover cluster rebuild --off c1,c2,alpha --dry-run":                 "testenv/e2e/recovery, rebuild_test.go",
	`drover cluster rebuild --off c1,c2,alpha --reason "fire in room 2"`: "testenv/e2e/recovery, rebuild_test.go",

	"drover cluster restore home.backup --recovery-key recovery.key --dry-run":                                "cmd/drover, backup.txtar",
	`drover cluster restore home.backup --recovery-key recovery.key --off c1,alpha --reason "fire in room 2"`: "TestTheManualLeadsThroughEachDisaster",
	"drover take-over cache --dry-run": "coordinator, takeover_test.go",
	`drover take-over --all --recovery-key recovery.key --off alpha --reason "fire in room 2"`: "TestTheManualLeadsThroughEachDisaster",

	"drover protect db --offsite s3://backups/drover --offsite-every 5m": "TestADatabaseComesBackFromTheBucket",

	"drover cordon -l rack=a1":                                     "cmd/drover, labels.txtar",
	"drover list hosts -l rack=a1":                                 "cmd/drover, labels.txtar",
	"drover label host alpha beta rack=a1":                         "cmd/drover, labels.txtar",
	"drover label host -l rack=a1 room=2 spare-":                   "cmd/drover, labels.txtar",
	"drover label service web tier=front":                          "cmd/drover, labels.txtar",
	"drover maintain alpha beta --do 'systemctl reboot' --dry-run": "cmd/drover, maintain.txtar",
	"drover maintain -l rack=a1 --by 3 --do 'apt-get -y upgrade && systemctl reboot' --window 'Sat 02:00-06:00 Europe/Paris'": "cmd/drover, maintain.txtar",
	"drover maintain alpha --do 'fstrim --all' --no-reboot --return":                                                          "cmd/drover, maintain.txtar",
	"drover maintenance cancel maint-1":        "cmd/drover, maintain.txtar",
	"drover list maintenances":                 "cmd/drover, maintain.txtar",
	"drover maintenance pause maint-1":         "cmd/drover, maintain.txtar",
	"drover maintenance resume maint-1":        "cmd/drover, maintain.txtar",
	"drover maintenance resume maint-1 --skip": "cmd/drover, maintain.txtar",
	"drover show maintenance/maint-1":          "cmd/drover, maintain.txtar",
	"drover watch maint-1":                     "cmd/drover, maintain.txtar",

	"drover adopt web --unit nginx.service --address 10.0.0.51/24 --volume /srv/pages":                          "testenv/e2e/programs, unit_test.go",
	"drover continue web --host alpha --force --off beta":                                                       "testenv/e2e/programs, copies_test.go",
	"drover rm host/gamma --off":                                                                                "testenv/e2e/programs, copies_test.go",
	"drover resolve web":                                                                                        "cmd/drover, resolve.txtar",
	`drover resolve web --off beta --reason "board burnt, power cut at 14:02, ticket 812"`:                      "cmd/drover, resolve.txtar",
	"drover rm coordinator/c2":                                                                                  "with --yes here: it asks a person",
	"drover cluster init home --advertise alpha.example:7201":                                                   "TestTheManualLeadsFromThePackageToAMove",
	"drover cluster init home --name c1 --advertise 10.0.0.1:7201 --operator alice --key ~/.ssh/id_ed25519.pub": "cmd/drover, init.txtar",
	"drover join --role worker --token drover1.… --name beta --advertise beta.example:7202":                     "TestTheManualLeadsFromThePackageToAMove",
	"drover token new --role coordinator | ssh c2 drover join --role coordinator --token - --name c2":           "TestTheManualLeadsFromThePackageToAMove",
	`drover operator set alice --role viewer --key "ssh-ed25519 AAAA… alice"`:                                   "by the key's file here",
	"drover coordinator": "all tests on test hosts", "drover coordinator --config ./c1.yaml --log-level debug": "cmd/drover, cluster.txtar",
	"drover worker": "all tests on test hosts", "drover worker --config ./alpha.yaml --log-level debug": "cmd/drover, cluster.txtar",
	"drover worker --check-upgrade": "testenv/e2e/upgrade, keepers_test.go",
	"drover protect web":            "testenv/e2e/recovery", "drover unprotect web": "cmd/drover, recover.txtar",
	"drover protect redis --tcp 6379 --command 'redis-cli ping'":             "testenv/demo",
	"drover run db --protect 1m --volume /srv/db:/data -- postgres -D /data": "cmd/drover, recover.txtar; testenv/e2e/recovery",
	"drover list points web --json | jq -r '.points[0].time'":                "cmd/drover, recover.txtar",
	"drover recover web": "cmd/drover, recover.txtar",
	`drover recover web --off alpha --reason "board burnt, power cut at 14:02"`:   "testenv/e2e/recovery",
	"drover recover web --point 14:00 --to beta --final-state stopped":            "coordinator, recover_test.go",
	`drover recover --host alpha --off alpha --reason "ticket 812"`:               "cmd/drover, recover.txtar",
	"drover recover site.yaml --off alpha --off beta --dry-run":                   "testenv/e2e/recovery, site_test.go",
	`drover recover site.yaml --off alpha --off beta --reason "fire in room 2"`:   "testenv/e2e/recovery, site_test.go",
	"drover drill web --http 8080/health":                                         "testenv/e2e/programs, drill_test.go",
	"drover drill redis cache --tcp 6379 --command 'redis-cli ping' --within 1m":  "testenv/e2e/programs, drill_test.go",
	"drover drill --host alpha":                                                   "cmd/drover, drill.txtar",
	"drover drill --host alpha --cron '0 3 * * 0' --name weekly":                  "cmd/drover, drill.txtar",
	"drover drill web --point 14:00 --to beta":                                    "coordinator, drill_test.go",
	"drover list drills web --json | jq '.[].results[] | [.began, .answered_ns]'": "cmd/drover, drill.txtar",
	"drover list drills web --html > web.html":                                    "cmd/drover, drill.txtar",
	"drover dev --wait": "testenv/e2e/programs, dev_test.go",
	"drover dev &":      "testenv/e2e/programs, dev_test.go", "export DROVER_CONFIG=/var/tmp/drover-dev/client.yaml": "testenv/e2e/programs, dev_test.go",
}

// examples returns those of the commands in docs/reference.md.
func examples(t *testing.T) (all []string) {
	t.Helper()
	root, err := rootfs.ModuleRoot()
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(root, "docs", "reference.md"))
	if err != nil {
		t.Fatal(err)
	}
	commands, _, _ := strings.Cut(string(text), "<!-- end: verbs -->")
	code := false
	for line := range strings.Lines(commands) {
		line = strings.TrimSuffix(line, "\n")
		if strings.HasPrefix(line, "```") {
			code = line == "```sh"
		} else if code {
			all = append(all, line)
		}
	}
	return all
}

// TestTheExamplesRunAsPrinted runs the examples of docs/reference.md, and so of the help, one after the other.
func TestTheExamplesRunAsPrinted(t *testing.T) {
	c := fixture.New(t, cluster.Options{Coordinators: []string{"c1", "c2", "c3"}, Workers: []string{"alpha", "beta", "gamma"}, With: []string{"jq"}})
	f, err := os.Open("testdata/examples.txt")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	printed, tried := examples(t), map[string]bool{}
	for lines := bufio.NewScanner(f); lines.Scan(); {
		where, script, _ := strings.Cut(lines.Text(), " ")
		script = strings.TrimSpace(script)
		switch {
		case where == "#" || script == "":
		case where == "" || where == "~" || where[0] <= '9':
			if !slices.Contains(printed, script) {
				t.Errorf("docs/reference.md does not have %s", script)
			}
			tried[script] = true
			if code, allowed := strings.CutSuffix(where, "?"); allowed {
				script += " || test $? = " + code
			} else if where == "~" {
				script = "until " + script + "; do sleep .2; done"
			} else if where != "" {
				script = "timeout --foreground -s INT " + where + " " + script + " || test $? = 124"
			}
			shell(t, c.Coordinators[0].Host, asHere(t, c, script))
		case where == "all":
			for _, w := range c.Workers {
				shell(t, w.Host, script)
			}
		default:
			shell(t, c.Member(t, where).Host, script)
		}
	}
	for _, line := range printed {
		if !tried[line] && elsewhere[line] == "" {
			t.Errorf("nobody tries the example %s", line)
		}
	}
	for line := range elsewhere {
		if !slices.Contains(printed, line) {
			t.Errorf("docs/reference.md does not have %s", line)
		}
	}
}

// asHere puts the names, addresses and times that only this cluster has into an example.
func asHere(t *testing.T, c *fixture.Cluster, line string) string {
	t.Helper()
	line = strings.NewReplacer("10.0.0.", "10.77.0.", "--point 2h", "--point 1ms").Replace(line)
	if strings.Contains(line, "4711") {
		line = strings.ReplaceAll(line, "4711", hosttest.Run(t, c.Workers[0].Host, "pgrep", "-f", "^sleep 100001"))
	}
	if strings.Contains(line, "web-667m5d3m") {
		all := fixture.Decode[[]api.Migration](t, c, "list", "moves", "web")
		if len(all) == 0 {
			t.Fatal("no migration of web")
		}
		line = strings.ReplaceAll(line, "web-667m5d3m", string(all[0].ID))
	}
	return line
}
