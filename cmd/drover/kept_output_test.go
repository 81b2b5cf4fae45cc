package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"drover/cmd/drover/internal/render"
	"drover/cmd/drover/internal/top"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/testenv/release/kept"
)

// reprints has, for each file of kept output, what prints one of its lines with today's type.
var reprints = map[string]func(line []byte) ([]byte, error){
	"backup":            reprint[backupView],
	"checkpoint":        reprint[render.Checkpoint],
	"cluster-restore":   reprint[restoreView],
	"config-check":      reprint[render.Confirmation],
	"cordon":            reprint[render.Hosts],
	"discover":          reprint[render.Discovered],
	"doctor":            reprint[render.Doctor],
	"drain":             reprint[render.PlanProgress],
	"drain-dry-run":     reprint[render.Drain],
	"drill":             reprint[api.DrillProgress],
	"error":             reprintError,
	"explain":           reprint[render.Explanation],
	"explain-code":      reprint[codeView],
	"group":             reprint[groupView],
	"health":            reprint[healthView],
	"host":              reprint[render.HostAndServices],
	"host-keep":         reprint[keptView],
	"label":             reprint[labelledView],
	"list-drills":       reprint[render.Drills],
	"list-groups":       reprint[groupsView],
	"list-hosts":        reprint[render.Hosts],
	"list-maintenances": reprint[render.Maintenances],
	"list-moves":        reprint[render.Migrations],
	"list-networks":     reprint[networksView],
	"list-operators":    reprint[render.Operators],
	"list-plans":        reprint[render.Plans],
	"list-services":     reprint[render.Workloads],
	"maintenance":       reprint[render.Maintenance],
	"migrate":           reprint[render.MigrationProgress],
	"move":              reprint[render.Migration],
	"network":           reprint[networkView],
	"ok-to-stop":        reprint[stopView],
	"plan":              reprint[render.Plan],
	"plan-limit":        reprint[planLimitView],
	"points":            reprint[render.Points],
	"points-ls":         reprint[render.PointFile],
	"points-verify":     reprint[render.Verified],
	"prepare":           reprint[render.Preparation],
	"prove":             reprint[render.Evidence],
	"rebuild":           reprint[rebuildView],
	"recover":           reprint[render.Recovered],
	"recover-dry-run":   reprint[forecastsView],
	"recover-host":      reprint[render.Recoveries],
	"recover-site":      reprint[api.SiteResult],
	"release":           reprint[render.Removed],
	"return-dry-run":    reprint[returnView],
	"rm":                reprint[render.Removed],
	"service":           reprint[render.Workload],
	"status":            reprint[render.Cluster],
	"take-over":         reprint[render.TakenOver],
	"token":             reprint[render.Token],
	"top":               reprint[top.Overview],
	"unknown":           reprint[render.Unknown],
	"unmanaged":         reprint[render.UnmanagedRules],
	"update":            reprint[render.Outcome],
	"version":           reprint[versionView],
}

func reprint[T any](line []byte) ([]byte, error) {
	var v T
	if err := json.Unmarshal(line, &v); err != nil {
		return nil, err
	}
	return json.Marshal(v)
}

func reprintError(line []byte) ([]byte, error) {
	var e struct{ Error, Kind, Next string }
	err := json.Unmarshal(line, &e)
	var out bytes.Buffer
	(&render.JSONPrinter{Err: &out}).Fail(errs.New(errs.KindNamed(e.Kind), "%s", e.Error).WithNext("%s", e.Next))
	return out.Bytes(), err
}

func TestEveryFieldThatAReleaseHasPrintedIsStillPrinted(t *testing.T) {
	for _, archive := range []string{"lists", "commands", "disasters"} {
		t.Run(archive, func(t *testing.T) {
			kept.Each(t, archive, func(t *testing.T, dir string) {
				files, err := os.ReadDir(dir)
				if err != nil || len(files) == 0 {
					t.Fatalf("no output is kept: %v", err)
				}
				for _, file := range files {
					printsTheSame(t, filepath.Join(dir, file.Name()))
				}
			})
		})
	}
}

// printsTheSame fails the test unless today's types keep all that a file of output has. They may add fields.
func printsTheSame(t *testing.T, file string) {
	t.Helper()
	name := strings.TrimSuffix(filepath.Base(file), ".json")
	text, err := os.ReadFile(file)
	if err != nil || reprints[name] == nil {
		t.Fatalf("%s cannot be read, or has no entry in reprints: %v", name, err)
	}
	for line := range bytes.Lines(text) {
		var then, now any
		printed, err := reprints[name](line)
		if err = errors.Join(err, json.Unmarshal(line, &then), json.Unmarshal(printed, &now)); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		for _, change := range changes(name, then, now) {
			t.Error(change)
		}
	}
}

// changes lists the values of then that now lacks, or has otherwise.
func changes(path string, then, now any) (all []string) {
	switch then := then.(type) {
	case map[string]any:
		if now, is := now.(map[string]any); is {
			for field, value := range then {
				if _, has := now[field]; !has {
					all = append(all, path+"."+field+" is gone")
					continue
				}
				all = append(all, changes(path+"."+field, value, now[field])...)
			}
			return all
		}
	case []any:
		if now, is := now.([]any); is && len(now) == len(then) {
			for i := range then {
				all = append(all, changes(fmt.Sprintf("%s[%d]", path, i), then[i], now[i])...)
			}
			return all
		}
	default:
		if then == now {
			return nil
		}
	}
	return []string{fmt.Sprintf("%s was %v, and is %v", path, then, now)}
}
