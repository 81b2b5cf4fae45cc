package configs

import (
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"drover/internal/errs"
	"drover/internal/model/workload"
)

// Problem is one thing wrong with a configuration.
type Problem struct {
	Key    string
	Origin string // where the value stands: "worker.yaml:3", "DROVER_LISTEN", "--listen"; "" if that is not known
	What   string
}

func (p Problem) Error() string {
	switch {
	case p.Origin == "":
		return p.Key + ": " + p.What
	case p.Key == "": // about the whole configuration
		return p.Origin + ": " + p.What
	}
	return fmt.Sprintf("%s (%s): %s", p.Key, p.Origin, p.What)
}

// Problems lists everything that is wrong with a configuration. It prints as one line, with the first ten.
type Problems []Problem

func (p Problems) Error() string {
	all := make([]string, len(p))
	for i, problem := range p {
		all[i] = problem.Error()
	}
	return errs.List(all)
}

func (p Problems) err() error {
	if len(p) == 0 {
		return nil
	}
	slices.SortStableFunc(p, func(a, b Problem) int { return strings.Compare(a.Key, b.Key) })
	return p
}

func (p *Problems) add(key, format string, args ...any) {
	*p = append(*p, Problem{Key: key, What: fmt.Sprintf(format, args...)})
}

func (p *Problems) name(key, value string) {
	if value == "" {
		return
	}
	if err := workload.ValidName("host", value); err != nil {
		p.add(key, "%s", err)
	}
}

// address checks host:port; anyHost allows an empty host.
func (p *Problems) address(key, value string, anyHost bool) {
	if value == "" && key != "listen" {
		return
	}
	host, port, err := net.SplitHostPort(value)
	if n, bad := strconv.Atoi(port); err != nil || bad != nil || n < 0 || n > 65535 || host == "" && !anyHost {
		p.add(key, "%q is not of the form host:port", value)
	}
}

func (p *Problems) addresses(key string, values []string) {
	if len(values) > 16 {
		p.add(key, "%d addresses are more than 16", len(values))
	}
	for _, v := range values {
		host, port, err := net.SplitHostPort(v)
		if n, bad := strconv.Atoi(port); err != nil || bad != nil || n < 1 || n > 65535 || host == "" {
			p.add(key, "%q is not of the form host:port", v)
		}
	}
}

func (p *Problems) directory(key, value string) {
	if !filepath.IsAbs(value) || filepath.Clean(value) != value || value == "/" {
		p.add(key, "%q is not a clean absolute path below /", value)
	}
}

// words checks the leaves that allow only certain values. cfg is a pointer.
func (p *Problems) words(cfg any) {
	for _, f := range fields(cfg) {
		if value := f.value.String(); f.words != nil && !slices.Contains(f.words, value) {
			var quoted []string
			for _, w := range f.words {
				if w != "" { // which stands for the default
					quoted = append(quoted, strconv.Quote(w))
				}
			}
			p.add(f.key, "%q is none of %s", value, strings.Join(quoted, ", "))
		}
	}
}
