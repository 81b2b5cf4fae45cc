// Package zonetest lists the changes of the clocks in every time zone, for tests of schedules.
package zonetest

import (
	"archive/zip"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// The ten years that the tests cover.
var (
	From = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	To   = From.AddDate(10, 0, 0)
)

// Step divides every offset and every instant of a change in those years.
const Step = 15 * time.Minute

// Zone is a time zone with the instants at which its clocks change.
type Zone struct {
	*time.Location
	Changes []time.Time
}

// All returns the zones that Go knows. Of those whose clocks agree throughout the ten years, it returns one.
func All(t *testing.T) (all []Zone) {
	t.Helper()
	root, err := exec.CommandContext(t.Context(), "go", "env", "GOROOT").Output()
	if err != nil {
		t.Fatal(err)
	}
	database, err := zip.OpenReader(filepath.Join(strings.TrimSpace(string(root)), "lib", "time", "zoneinfo.zip"))
	if err != nil {
		t.Fatal(err)
	}
	defer database.Close()
	seen := map[string]bool{}
	for _, f := range database.File {
		location, err := time.LoadLocation(f.Name)
		if err != nil {
			t.Fatal(err)
		}
		zone, rules := Zone{location, changes(location)}, From.In(location).Format(time.RFC3339)
		for _, at := range zone.Changes {
			rules += at.In(location).Format(time.RFC3339)
		}
		if !seen[rules] {
			seen[rules], all = true, append(all, zone)
		}
	}
	if len(database.File) < 400 {
		t.Fatalf("Go knows only %d zones", len(database.File))
	}
	return all
}

func changes(zone *time.Location) (all []time.Time) {
	offset := func(t time.Time) int { _, seconds := t.In(zone).Zone(); return seconds }
	for day := From; day.Before(To); day = day.Add(24 * time.Hour) {
		if before := offset(day); before != offset(day.Add(24*time.Hour)) {
			at := day
			for offset(at) == before {
				at = at.Add(Step)
			}
			all = append(all, at)
		}
	}
	return all
}

// Days returns the zone's changes and an ordinary day of each year.
func (z Zone) Days() []time.Time {
	days := append([]time.Time{}, z.Changes...)
	for year := range 10 {
		days = append(days, From.AddDate(year, 11, 30))
	}
	return days
}
