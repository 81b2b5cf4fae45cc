package render

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rivo/uniseg"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// companyServer is a Debian server with a site, mail and names, as the doctor sees it beside a bare host. With inSet, all
// its services are one set.
func companyServer(inSet bool) Discovered {
	refusal := func(check, host, detail, fix string) workerapi.Finding {
		return workerapi.Finding{Check: check, Host: host, Verdict: workerapi.NoGo, Detail: detail, Mend: fix}
	}
	alpha := api.Unmanaged{Host: "alpha"}
	for _, s := range []struct{ unit, name, ports, obstacle string }{
		{"apache-htcacheclean", "apache-htcacheclean", "", "/var/cache/apache2/mod_cache_disk stays here: its command, script or environment names it, " +
			"and its user owns it, but it may not be the service's alone"},
		{"apache2", "apache2", "80 443", "/var/www/html stays here: it is also used by processes 4072 (php-fpm8.4), 4081 (php-fpm8.4), 4082 (php-fpm8.4)"},
		{"dovecot", "dovecot", "110 143 993 995 4190", "/var/mail belongs to the host and cannot move"},
		{"mariadb", "mariadb", "127.0.0.1:3306 [::1]:3306", "systemd's mariadb.service has what cannot move: an io_uring"},
		{"named", "named", "53 53/udp 127.0.0.1:953 [::1]:953", "the other end of a unix socket of process 4410 (named) stays behind, with process 1"},
		{"php8.4-fpm", "php8-4-fpm", "", "/var/www/html stays here: it is also used by processes 4072 (php-fpm8.4), 4081 (php-fpm8.4), 4082 (php-fpm8.4)"},
		{"postfix", "postfix", "25 587", "/etc/aliases.db has the same size here, but other content"},
	} {
		found := api.Service{
			Service: workerapi.Service{Name: s.unit + ".service", Pid: 4000, Ports: strings.Fields(s.ports)},
			Moves:   api.WayNone, Spec: &workload.Spec{Name: s.name},
		}
		update := fmt.Sprintf("once %s is adopted, run `drover update %[1]s", s.name)
		noUnit := refusal("service manager", "beta", "systemd has no unit "+found.Name+" here, or it is masked", "run `drover prepare beta`")
		noUnit.Code = errs.Unprepared
		found.Why = []workerapi.Finding{
			noUnit,
			refusal("volumes", "alpha", s.obstacle, "to take it along, "+update+" --volume DIRECTORY`"),
			refusal("configuration", "beta", "a reload or restart here would load other settings: /etc/"+s.name+"/main.conf (only on alpha), …",
				"make them equal on both hosts; or, to accept that, "+update+" --accept differs:/etc`"),
			{Check: "users", Host: "beta", Verdict: workerapi.Go, Grade: workerapi.Warning, Code: errs.Unprepared, Detail: "user " + s.name + " is unknown here"},
		}
		if s.ports != "" && !strings.HasPrefix(s.ports, "127.") {
			found.Why = append(found.Why, workerapi.Finding{
				Check: workerapi.CheckClients, Host: "alpha", Verdict: workerapi.Go, Grade: workerapi.Warning, Strands: true,
				Detail: "no address moves with it: clients that use this host's address lose its ports", Mend: update + " --address ADDRESS/PREFIX`",
			})
		}
		if inSet {
			found.Set = "apache-htcacheclean"
		}
		alpha.Services = append(alpha.Services, found)
	}
	return Discovered{alpha, {Host: "beta"}}
}

func TestAServerOfSevenServicesFitsOneScreen(t *testing.T) {
	for inSet, obstacles := range map[bool][]string{
		true:  {"an io_uring (+1)", "/var/www/html stays here", "clients lose apache2 in"},
		false: {"an io_uring (+1)", "/var/mail belongs to the host"},
	} {
		text := Text(companyServer(inSet))
		t.Log("\n" + text)
		lines := strings.Split(text, "\n")
		if len(lines) > 23 { // the command adds one
			t.Errorf("it has %d lines", len(lines))
		}
		for _, line := range lines {
			if uniseg.StringWidth(line) > summaryWidth {
				t.Errorf("this line is too long: %s", line)
			}
		}
		next := []string{"drover prepare beta", "drover adopt --all --address apache2=ADDRESS/PREFIX", "21 objections and 11 warnings", "drover discover --verbose"}
		for _, want := range append(next, obstacles...) {
			if strings.Count(text, want) != 1 {
				t.Errorf("it does not say once: %s", want)
			}
		}
	}
}

func TestVerboseDiscoveryHasEveryFindingWithItsFix(t *testing.T) {
	var out strings.Builder
	server := companyServer(true)
	if err := (&TextPrinter{Out: &out, Verbose: true}).Show(server); err != nil {
		t.Fatal(err)
	}
	for _, s := range server[0].Services {
		for _, f := range s.Why {
			if !strings.Contains(out.String(), f.Detail) || !strings.Contains(out.String(), f.Mend) {
				t.Errorf("it lacks %+v", f)
			}
		}
	}
}
