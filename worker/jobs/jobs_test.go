package jobs

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const backups = "# nightly\nMAILTO = \"ops\"\n30 2\t* * 1-5  postgres\tpg_dump shop | gzip >/srv/$(date +\\%F).gz\n@daily root true"

func FuzzCrontab(f *testing.F) {
	for _, text := range []string{backups, strings.ReplaceAll(backups, "\n", "\r\n"), "\xef\xbb\xbf" + backups, "* * * * *\n", "#!/bin/sh\necho \xff\n"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, file := range []string{"/etc/cron.d/shop", userCrontabs + "/shop"} {
			c := parseCrontab(file, text)
			for _, l := range c.lines {
				if l.job.Command == "" || strings.Contains(text, "this-boot") {
					continue
				}
				c.setGate(l.job, "db")
				gated := parseCrontab(file, c.String())
				c.setGate(l.job, "")
				if gated.setGate(l.job, ""); gated.String() != text {
					t.Errorf("with a gate and without it again, %q is %q", text, gated)
				}
			}
		}
	})
}

func TestAnEntryArrivesOnceWithItsVariables(t *testing.T) {
	job := parseCrontab("/etc/crontab", backups).lines[2].job
	c := parseCrontab("/etc/crontab", "0 * * * * root own")
	for range 2 {
		c.add(job)
		c.setGate(job, "db")
	}
	want := "0 * * * * root own\nMAILTO=\"ops\"\n30 2 * * 1-5 postgres [ -e /run/drover-db.jobs.this-boot ] || exit 0; " + job.Command + "\n"
	if c.String() != want || job.Name() != "/etc/crontab#pg_dump" || !job.IsNamed(job.Name()) || job.Outline().Validate() != nil {
		t.Errorf("%s gives:\n%s", job.Name(), c)
	}
	if c.retire(job); parseCrontab(c.file, c.String()).lines[2].job.Command != "" {
		t.Errorf("it is still a job:\n%s", c)
	}
}

func TestAJobIsClearlyAServicesOnlyByWhatItRunsAsOrFrom(t *testing.T) {
	db := Service{
		Name: "db", Unit: "postgresql.service", Container: "box", Programs: []string{"postgres"}, Users: []string{"postgres"},
		Ports: []int{80}, Logins: []string{"ann"}, Dirs: []string{"/var/lib/postgresql", "/data/tables"}, Applications: []string{"/opt/db"},
	}
	for entry, want := range map[string]Tie{
		"@daily postgres vacuumdb":                     Clear,
		"@daily root sudo -u postgres pg_dump shop":    Clear,
		"@daily root su - postgres -c 'pg_dump shop'":  Clear,
		"@daily root docker exec -t box pg_dump":       Clear,
		"@daily root cd /opt/db && ./report":           Clear,
		"@daily root ${APP}/report":                    Clear,
		"@daily root ~/db/report":                      Clear,
		"@daily root curl http://127.0.0.1:80/cron":    Uses,
		"@daily root curl http://127.0.0.1:8000":       None,
		"@reboot postgres vacuumdb":                    Related,
		"@daily root pg_dump -h elsewhere":             Uses,
		"@daily root tar c /etc /var/lib/postgresql/a": Uses,
		"@daily root systemctl reload postgresql":      Related,
		"@daily root du /opt/db":                       Related,
		"@reboot root tar c /var/lib/postgresql":       Related,
		"@daily root rsync -a /data/ vault:":           Uses,
		"@daily root cd / && run-parts /etc/x":         None,
		"@daily ann fetchmail":                         Related,
		"@daily root docker exec other true":           None,
		"@daily root fstrim /var/lib":                  Related,
	} {
		job := parseCrontab(systemCrontab, "APP='/opt/db'\n"+entry).lines[1].job
		c := Candidate{Job: job, Program: job.asProgram("/opt")}
		if got, why := c.TieTo(db); got != want {
			t.Errorf("%s: %d (%s), want %d", entry, got, why, want)
		}
	}
}

// Each host's cron starts a job 1 s after the minute by its own clock, if its gate is open then.
func TestEveryMinuteRunsOnceWheneverAMoveHappens(t *testing.T) {
	due := time.Date(2027, 1, 5, 2, 30, 0, 0, time.Local)
	starts := due.Add(time.Second)
	for begins := -20 * time.Second; begins < 20*time.Second; begins += 1300 * time.Millisecond {
		for _, later := range []time.Duration{-15 * time.Second, 0, 2 * time.Second, 15 * time.Second} { // by the target's clock
			j := Job{Schedule: "30 2 * * *"}
			await := func(at time.Time) time.Time {
				for !CanSwitch([]Job{j}, at) {
					at = at.Add(time.Second)
				}
				return at
			}
			j.Paused = await(due.Add(begins))
			opened, runs := await(j.Paused.Add(later)), 0
			for _, does := range []bool{starts.Before(j.Paused), j.WasMissed(opened), starts.After(opened)} {
				if does {
					runs++
				}
			}
			if runs != 1 {
				t.Errorf("off at %s, on at %s: %d runs", j.Paused, opened, runs)
			}
		}
	}
}

func TestPunctuationIsNotTakenForAnEntrysProgram(t *testing.T) {
	for _, command := range []string{"cd /opt/db ; ./report", "( cd /opt/db && ./report ) >/dev/null", "(cd /opt/db; ./report -q)", "A=b ; ./report"} {
		job := parseCrontab(systemCrontab, "@daily root "+command).lines[0].job
		if err := job.Outline().Validate(); err != nil || job.Name() != "/etc/crontab#report" {
			t.Errorf("%s is called %s: %v", command, job.Name(), err)
		}
	}
}

func TestPercentSignsAreReadAsCronDoes(t *testing.T) {
	if command, input := splitInput(`mail $(date +\%F)%one%two`); command != "mail $(date +%F)" || input != "one\ntwo\n" {
		t.Errorf("%q with %q", command, input)
	}
}

func TestAnOptionsValueIsNotTakenForAContainerOrUser(t *testing.T) {
	db := Service{Name: "db", Container: "box", Users: []string{"pg"}}
	for line, follows := range map[string]bool{
		"docker exec -u postgres box pg_dump >/srv/dump":    true,
		"docker exec -itu postgres -w /tmp 'box' dump":      true,
		`podman exec -e A=b -e C="d e" --env=F=g box dump`:  true,
		"docker exec -e WORD=$(cat /etc/word) box dump":     true,
		"docker exec --user=me --env-file /e -ume box dump": true,
		"docker exec other true; exec docker exec box dump": true,
		`sh -c 'n=$(docker exec --user me box count)'`:      true,
		"drover --config /etc/c exec -u me db -- dump":      true,
		"su -s /bin/sh -c 'dump shop' pg":                   true,
		"runuser -g adm -u pg -- dump":                      true,
		"sudo true && sudo -g adm -iu pg dump":              true,
		"sudo --user=pg dump":                               true,
		"docker exec -u box other dump":                     false,
		"docker exec -u pg other box":                       false,
		"docker exec db dump":                               false,
		"sudo -g pg pg":                                     false,
		"runuser -u me pg":                                  false,
		"docker exec -u":                                    false,
	} {
		entry, timer := Candidate{Job: Job{Command: line}}, Candidate{Job: Job{Unit: "dump.timer"}}
		timer.Program.Commands = [][]string{{"true"}, {"sh", "-c", line}}
		for _, c := range []Candidate{entry, timer} {
			if got, why := c.TieTo(db); (got == Clear) != follows {
				t.Errorf("%s %s: %d (%s)", c.Unit, line, got, why)
			}
		}
	}
}

func TestAnEntryArrivesWithNoMoreReadersThanItHad(t *testing.T) {
	write := func(dirMode, mode os.FileMode) string {
		t.Helper()
		dir := t.TempDir()
		file := filepath.Join(dir, "shop")
		if err := errors.Join(os.WriteFile(file, []byte("# own\n"), mode), os.Chmod(file, mode), os.Chmod(dir, dirMode)); err != nil {
			t.Fatal(err)
		}
		return file
	}
	for _, c := range []struct{ dir, file, want os.FileMode }{{0o755, 0o644, 0o644}, {0o755, 0o600, 0o600}, {0o755, 0o640, 0o600}, {0o700, 0o644, 0o600}} {
		source := write(c.dir, c.file)
		info, err := os.Stat(source)
		if err != nil {
			t.Fatal(err)
		}
		for _, target := range []string{filepath.Join(t.TempDir(), "new"), write(0o755, 0o644)} {
			job := Job{File: target, Schedule: "@daily", User: "root", Command: "backup --password secret", Public: isPublic(source, info)}
			if err := Gate("db").addEntry(job); err != nil {
				t.Fatal(err)
			}
			if got, err := os.Stat(target); err != nil || got.Mode() != c.want {
				t.Errorf("an entry of a file with mode %o in a directory with %o arrives in %v: %v", c.file, c.dir, got, err)
			}
		}
	}
}

func TestAUsersCrontabIsReadInEitherSpool(t *testing.T) {
	for _, file := range []string{userCrontabs + "/shop", redHatCrontabs + "/shop"} {
		j := parseCrontab(file, "@daily report now\n").lines[0].job
		if j.User != "shop" || j.Command != "report now" || j.Validate() != nil {
			t.Errorf("%s has %+v: %v", file, j, j.Validate())
		}
	}
}
