package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

var (
	logPrefix = regexp.MustCompile(`^\s+\w+\.go:\d+: |^\d\d:\d\d:\d\d `)
	result    = regexp.MustCompile(`(?m)^\s*Benchmark(\S+?)(?:-\d+)?[ \t]+\d+\t(.+)$`)
	exactTime = regexp.MustCompile(`\b\d+\.\d+m?s\b|\b\d+ ns/op`)
)

// lines returns the matching lines of a test's output as a list. Rows of a table stay rows. If the pattern has groups,
// only those are kept.
func lines(output string, keep *regexp.Regexp) string {
	var kept []string
	for line := range strings.Lines(output) {
		line = strings.Join(strings.Fields(logPrefix.ReplaceAllString(line, "")), " ")
		match := keep.FindStringSubmatch(line)
		if match == nil {
			continue
		}
		if len(match) > 1 {
			line = strings.Join(match[1:], ": ")
		}
		if !strings.HasPrefix(line, "|") {
			line = "- " + line
		}
		kept = append(kept, rounded(line))
	}
	return strings.Join(kept, "\n")
}

// metrics returns the results of benchmarks as a table. It has the values for which "CASE VALUE" matches a pattern.
func metrics(output string, keep *regexp.Regexp) string {
	table := ""
	for _, m := range result.FindAllStringSubmatch(output, -1) {
		var values []string
		for value := range strings.SplitSeq(m[2], "\t") {
			values = append(values, strings.Join(strings.Fields(value), " "))
		}
		if values = slices.DeleteFunc(values, func(v string) bool { return !keep.MatchString(m[1] + " " + v) }); len(values) > 0 {
			table += fmt.Sprintf("\n| `%s` | %s |", m[1], rounded(strings.Join(values, "; ")))
		}
	}
	if table == "" {
		return ""
	}
	return "| case | measured |\n|---|---|" + table
}

// rounded gives the times in a text three digits.
func rounded(text string) string {
	return exactTime.ReplaceAllStringFunc(text, func(exact string) string {
		d, err := time.ParseDuration(strings.Replace(exact, " ns/op", "ns", 1))
		if err != nil {
			return exact
		}
		unit := time.Duration(1)
		for d/unit >= 1000 {
			unit *= 10
		}
		return d.Round(unit).String()
	})
}
