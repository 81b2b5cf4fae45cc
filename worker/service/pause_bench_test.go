package service

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"drover/internal/model/workload"
	"drover/testenv/host/hosttest"
	"drover/worker/snapshot"
)

var pauseSizes = flag.String("pauses", "64M,256M,1G", "restore points: memory of the programs whose pauses are measured")

// BenchmarkPauses takes restore points of programs that write 5,000 pages a second, and shows where the time goes for which they stand still: medians
// of twenty, by CRIU's log.
func BenchmarkPauses(b *testing.B) {
	_, sites := newSites(b, "alpha")
	alpha := sites[0]
	hosttest.Install(b, "./testenv/victims/dirtier", "/usr/local/bin/dirtier", alpha.Host)
	for size := range strings.SplitSeq(*pauseSizes, ",") {
		b.Run(size, func(b *testing.B) {
			alpha.do(step{Do: "start", Epoch: 1, Spec: workload.Spec{
				Name: "dirtier", Kind: workload.Run, Command: []string{"dirtier", "-memory", size, "-working-set", size, "-verify", "0"},
			}})
			for what, took := range alpha.do(step{Do: "pauses", Name: "dirtier", Count: 20}).Laps {
				b.ReportMetric(took, "ms/"+what)
			}
			alpha.do(step{Do: "rm", Name: "dirtier", Force: true})
			b.ReportMetric(0, "ns/op")
		})
	}
}

// measurePauses takes restore points of a workload that nobody keeps, and returns how many milliseconds each step took: medians.
func (h *Host) measurePauses(ctx context.Context, s step) (map[string]float64, error) {
	taking, err := h.PointsOf(ctx, s.Name)
	if err != nil {
		return nil, err
	}
	defer taking.Close()
	t := taking.(*Taker)
	laps := map[string][]float64{}
	for n := range s.Count + 1 {
		if err := t.Begin(ctx, io.Discard, func(context.Context) bool { return false }); err != nil {
			return nil, err
		}
		taken, err := t.Freeze(ctx, nil, new(snapshot.Manifest))
		if err != nil {
			return nil, err
		}
		if n == 0 {
			continue
		}
		laps["whole-pause"] = append(laps["whole-pause"], float64(taken.Pause.Microseconds())/1000)
		steps, err := stepsOf(filepath.Join(t.Images, "dump.log"))
		if err != nil {
			return nil, err
		}
		for what, took := range steps {
			laps[what] = append(laps[what], took)
		}
	}
	medians := map[string]float64{}
	for what, took := range laps {
		slices.Sort(took)
		medians[what] = took[len(took)/2]
	}
	return medians, nil
}

// dumpSteps are lines of CRIU's log and what follows them.
var dumpSteps = []struct{ line, what string }{
	{"Dumping processes (pid", "0-preparing"},
	{"cg: Set 1 is criu one", "1-seizing"},
	{"Lock network", "2-locking"},
	{"Collecting netns", "3-sockets"},
	{"Dumping task (pid", "4-mappings-and-descriptors"},
	{"Set up parasite blob", "5-parasite"},
	{"Dumping opened files", "6-files"},
	{"Dumping pages", "7-pages"},
	{"Dumping core", "8-threads"},
	{"Dumping mm", "9-namespaces"},
	{"Writing image inventory", "held"},
	{"Unlock network", "releasing"},
	{"Unfreezing tasks", "ending"},
}

var logLine = regexp.MustCompile(`^\((\d+\.\d+)\) (.*)`)

// stepsOf returns the milliseconds that a dump took for each of its steps; those of several processes are added up.
func stepsOf(log string) (map[string]float64, error) {
	f, err := os.Open(log)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	took, now, since := map[string]float64{}, "", 0.0
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		m := logLine.FindStringSubmatch(lines.Text())
		if m == nil {
			continue
		}
		at, _ := strconv.ParseFloat(m[1], 64)
		for _, s := range dumpSteps {
			if strings.Contains(m[2], s.line) {
				if now != "" {
					took[now] += 1000 * (at - since)
				}
				now, since = s.what, at
			}
		}
	}
	if len(took) == 0 {
		return nil, errors.New("CRIU's log has no step that is known")
	}
	return took, lines.Err()
}
