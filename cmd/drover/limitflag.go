package main

import (
	"fmt"
	"strconv"
	"strings"

	"drover/cmd/drover/internal/render"
	"drover/configs"
	"drover/internal/workload"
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
			err = setLimit((*configs.Size)(&l.Memory), key, value, "2GiB", configs.ParseSize)
		case "cpu":
			err = setLimit(&l.CPU, key, value, "1.5", func(s string) (float64, error) { return strconv.ParseFloat(s, 64) })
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
