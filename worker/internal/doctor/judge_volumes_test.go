package doctor

import (
	"slices"
	"strings"
	"testing"

	workerapi "drover/worker/api"
)

func TestWhatSharesAVolumesDirectoryIsSaid(t *testing.T) {
	reader := use{owner{812, "rsync", "/srv/db/wal/1"}, false}
	writer := use{owner{813, "cron", "/srv/db/log"}, true}
	for _, c := range []struct {
		why     string
		facts   volumeFacts
		source  string // verdicts, with grades
		target  string
		details []string // of the target, or of the source if that is the only one
	}{
		{"nothing", volumeFacts{}, "", "", nil},
		{"another workload", volumeFacts{others: []string{"web2 (running)"}}, "NO-GO", "NO-GO", []string{"volume /srv/db also has a volume of workload web2 (running)"}},
		{"a mount below it", volumeFacts{mounts: []string{"/srv/db/wal (ext4)"}}, "NO-GO", "NO-GO", []string{"/srv/db/wal (ext4)"}},
		{"a volume of its own that is mounted in it", volumeFacts{own: []string{"/srv/db/wal (ext4)"}}, "", "NO-GO", []string{"another one is mounted in it here: /srv/db/wal (ext4)"}},
		{"who reads it", volumeFacts{users: []use{reader}}, "", "NO-GO", []string{"in use here by process 812 (rsync): /srv/db/wal/1"}},
		{"who writes it", volumeFacts{users: []use{reader, writer}}, "GO warning", "NO-GO", []string{"by processes 812 (rsync), 813 (cron)"}},
		{"files", volumeFacts{content: extent{entries: 3, bytes: 5 << 20}}, "", "GO warning", []string{"/srv/db holds 3 files and directories, 5 MiB here", "come back when it leaves"}},
		{"very many files", volumeFacts{content: extent{entries: maxCounted, bytes: 1, more: true}}, "", "GO warning", []string{"more than 10000 files and directories, 1 bytes"}},
		{"a file in its place", volumeFacts{notDir: true}, "", "NO-GO", []string{"/srv/db is not a directory here"}},
		{"a directory that both hosts see", volumeFacts{origin: on("nfs4", "nas:/x", 7, "7@1")}, "", "NO-GO", []string{"the very same directory on both hosts, from nas:/x"}},
		{"a directory of another server", volumeFacts{origin: on("nfs4", "nas:/y", 7, "7@1")}, "", "", nil},
	} {
		c.facts.dir = "/srv/db"
		inv := workerapi.Inventory{Carried: map[string]workerapi.Origin{"/srv/db": *on("nfs4", "nas:/x", 7, "7@1")}}
		source, target := &findings{host: "alpha"}, &findings{host: "beta"}
		judgeSourceVolumes(source, []volumeFacts{c.facts})
		judgeTargetVolumes(target, inv, []volumeFacts{c.facts})
		verdicts := func(f *findings) string {
			var all []string
			for _, f := range f.list {
				all = append(all, strings.TrimSpace(f.Verdict+" "+f.Grade))
			}
			return strings.Join(all, ", ")
		}
		if verdicts(source) != c.source || verdicts(target) != c.target {
			t.Errorf("%s: source %+v, target %+v; want %q and %q", c.why, source.list, target.list, c.source, c.target)
			continue
		}
		for _, want := range c.details {
			if !slices.ContainsFunc(target.list, func(f workerapi.Finding) bool { return strings.Contains(f.Detail, want) }) {
				t.Errorf("%s: got %+v, want it to say %q", c.why, target.list, want)
			}
		}
	}
}
