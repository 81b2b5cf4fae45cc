package main

import (
	"strings"
	"testing"

	"drover/internal/model/workload"
)

func TestLimitsAreReadOrRefusedWithTheReason(t *testing.T) {
	for text, want := range map[string]string{
		"cpu=1.5, memory=2048MiB": "memory=2GiB,cpu=1.5",
		"pids=64,cpu-weight=200":  "pids=64,cpu-weight=200",
		"":                        `no limit ""`,
		"ram=1GiB":                `no limit "ram"`,
		"memory":                  "as in memory=2GiB",
		"memory=0":                "above 0",
		"memory=512":              "less than 16 MiB",
		"cpu=1,cpu=2":             "cpu is given twice",
		"cpu=NaN":                 "above 0",
		"cpu=-1":                  "above 0",
		"cpu=Inf":                 "not 0.01 to 8192",
		"cpu=0.001":               "not 0.01 to 8192",
		"pids=1":                  "not 16 to",
		"cpu-weight=10001":        "not 1 to 10000",
	} {
		var l limitsFlag
		err := l.Set(text)
		if err == nil {
			err = workload.Spec{Name: "db", Kind: workload.Run, Command: []string{"db"}, Limits: workload.Limits(l)}.Validate()
		}
		if err == nil && l.String() != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("--limit %q gives %s, %v; want %s", text, &l, err, want)
		}
	}
}
