package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

var (
	logPrefix = regexp.MustCompile(`^\s+\w+\.go:\d+: `)
	result    = regexp.MustCompile(`(?m)^Benchmark(\S+?)(?:-\d+)?[ \t]+\d+\t(.+)$`)
)

// lines returns the matching lines of a test's output as a list. Rows of a table stay rows.
func lines(output string, keep *regexp.Regexp) string {
	var kept []string
	for line := range strings.Lines(output) {
		if line = strings.Join(strings.Fields(logPrefix.ReplaceAllString(line, "")), " "); !keep.MatchString(line) {
			continue
		}
		if !strings.HasPrefix(line, "|") {
			line = "- " + line
		}
		kept = append(kept, line)
	}
	return strings.Join(kept, "\n")
}

// metrics returns the results of benchmarks as a table. The time of a run counts only where nothing else is reported.
func metrics(output string) string {
	table := ""
	for _, m := range result.FindAllStringSubmatch(output, -1) {
		var values []string
		for value := range strings.SplitSeq(m[2], "\t") {
			values = append(values, strings.Join(strings.Fields(value), " "))
		}
		if len(values) > 1 {
			values = slices.DeleteFunc(values, func(v string) bool { return strings.HasSuffix(v, " ns/op") })
		}
		table += fmt.Sprintf("\n| `%s` | %s |", m[1], strings.Join(values, "; "))
	}
	if table == "" {
		return ""
	}
	return "| case | measured |\n|---|---|" + table
}
