package main

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"drover/cmd/drover/internal/definition"
	"drover/cmd/drover/internal/render"
	"drover/configs"
	"drover/internal/model/workload"
)

// limitsFlag is the value of --limit: "memory=2GiB,cpu=1.5".
type limitsFlag workload.Limits

func (*limitsFlag) Type() string { return "limits" }

// Set adds the limits in text to those that were given before.
func (l *limitsFlag) Set(text string) error {
	for part := range strings.SplitSeq(text, ",") {
		var err error
		switch key, value, _ := strings.Cut(strings.TrimSpace(part), "="); key {
		case "memory":
			err = cmp.Or(definition.CheckMemoryUnit(value), setLimit((*configs.Size)(&l.Memory), key, value, "2GiB", configs.ParseSize))
		case "cpu":
			err = setLimit(&l.CPU, key, value, "1.5", definition.ParseCPU)
		case "pids":
			err = setLimit(&l.Pids, key, value, "500", strconv.Atoi)
		case "cpu-weight":
			err = setLimit(&l.CPUWeight, key, value, "200", strconv.Atoi)
		default:
			err = fmt.Errorf("there is no limit %q: there are memory, cpu, pids and cpu-weight", key)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func setLimit[T configs.Size | float64 | int](to *T, key, value, example string, parse func(string) (T, error)) error {
	if *to != 0 {
		return fmt.Errorf("%s is given twice", key)
	}
	if n, err := parse(value); err == nil && n > 0 {
		*to = n
		return nil
	}
	return fmt.Errorf("%s needs a value above 0, as in %[1]s=%s", key, example)
}

// String returns the limits as Set takes them.
func (l *limitsFlag) String() string { return render.LimitsText(workload.Limits(*l)) }

// limitsEdit is the value of --limit for a workload that has limits: "memory=2GiB,cpu=none".
type limitsEdit struct {
	limitsFlag
	lifted []string
}

// Set adds the limits in text to those that were given before.
func (e *limitsEdit) Set(text string) error {
	for part := range strings.SplitSeq(text, ",") {
		if key, lift := strings.CutSuffix(strings.TrimSpace(part), "=none"); lift {
			e.lifted, part = append(e.lifted, key), key+"=1" // so that the key is checked as any other
		}
		if err := e.limitsFlag.Set(part); err != nil {
			return err
		}
	}
	return nil
}

// of returns the limits after the edit.
func (e *limitsEdit) of(l workload.Limits) workload.Limits {
	editLimit(&l.Memory, e.Memory, slices.Contains(e.lifted, "memory"))
	editLimit(&l.CPU, e.CPU, slices.Contains(e.lifted, "cpu"))
	editLimit(&l.Pids, e.Pids, slices.Contains(e.lifted, "pids"))
	editLimit(&l.CPUWeight, e.CPUWeight, slices.Contains(e.lifted, "cpu-weight"))
	return l
}

func editLimit[T int64 | float64 | int](limit *T, given T, lifted bool) {
	if *limit = cmp.Or(given, *limit); lifted {
		*limit = 0
	}
}
