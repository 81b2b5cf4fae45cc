package startfiles

import (
	"maps"
	"os"
	"slices"
	"testing"
)

func TestAProjectsFilesReplaceTheTargetsAndStartNothingThere(t *testing.T) {
	const file = "/srv/shop/compose.yaml"
	project := Program{Project: Project{
		Definitions: []string{file}, Files: []string{"/srv/shop/.env", "/srv/shop/compose.override.yaml"}, Volumes: []string{"/srv/shop/data"},
	}}
	job := Program{IsJob: true, Commands: [][]string{{"/srv/shop/backup.sh"}}}
	for _, c := range []struct{ source, had, gets string }{
		{source: file, gets: file + retired},
		{source: file, had: file + retired, gets: file + retired},
		{source: file + retired, had: file, gets: file},
	} {
		common := map[string]string{"/srv/shop/.env": "->../settings/env", "/srv/shop/data": "->/mnt/disk/data"}
		ours := map[string]string{c.source: "new: /etc/shop.conf", "/etc/shop.conf": "", "/srv/settings/env": "new", "/mnt/disk/data/db": "", "/srv/shop/backup.sh": "#!/bin/sh"}
		theirs := map[string]string{"/srv/shop/compose.override.yaml": "old"}
		if maps.Copy(ours, common); c.had != "" {
			theirs[c.had] = "old"
		}
		source, target := hostWith(t, ours), hostWith(t, theirs)
		set := source.Read(source.Find(project, job))
		want := []string{"/srv/settings/env", "/srv/shop/.env", "/srv/shop/backup.sh", "/srv/shop/compose.override.yaml", file, "/srv/shop/data"}
		if got := sorted(set.Paths()); !slices.Equal(got, want) {
			t.Fatalf("%+v: its start files are %q", c, got)
		}
		set.WriteInto(target.Root)
		if text, err := os.ReadFile(target.Root + c.gets); string(text) != ours[c.source] || len(target.Compare(set.Roots)) > 0 {
			t.Errorf("%+v: the target has %q, and differs in %v: %v", c, text, target.Compare(set.Roots), err)
		}
		if gone := target.Missing([]string{file, file + retired, "/srv/shop/compose.override.yaml"}); len(gone) != 2 {
			t.Errorf("%+v: the target lacks only %q", c, gone)
		}
	}
}
