package main

import (
	"context"
	"encoding/json"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/labels"
)

// selectorFlag is the value of -l. If the flag is repeated, all selectors must match.
type selectorFlag struct{ labels.Selector }

// addSelector adds -l to a command. what names the selected objects: "hosts" or "workloads".
func addSelector(cmd *cobra.Command, s *selectorFlag, what string) {
	cmd.Flags().VarP(s, "selector", "l", "the "+what+" with these labels, as a=b, a!=b, 'a in (b,c)', a or '!a'")
}

func (*selectorFlag) Type() string { return "selector" }

func (s *selectorFlag) Set(text string) (err error) {
	if !s.Empty() {
		text = s.String() + "," + text
	}
	s.Selector, err = labels.Parse(text)
	return err
}

// orNames refuses a call that has both names and -l, or neither. what is the argument as the usage has it.
func (s *selectorFlag) orNames(cmd *cobra.Command, names []string, what string) error {
	switch {
	case s.Empty() && len(names) == 0:
		return badUse(cmd, "%s is missing", what)
	case !s.Empty() && len(names) > 0:
		return badUse(cmd, "%s and --selector exclude each other", what)
	}
	return nil
}

// hosts returns the hosts that match; all without -l.
func (s *selectorFlag) hosts(ctx context.Context, c api.Coordinator) ([]api.Host, error) {
	all, err := c.Hosts(ctx)
	return slices.DeleteFunc(all, func(h api.Host) bool { return !s.Matches(h.Labels) }), err
}

// workloads returns the workloads that match; all without -l.
func (s *selectorFlag) workloads(ctx context.Context, c api.Coordinator) ([]api.Workload, error) {
	all, err := c.Workloads(ctx)
	return slices.DeleteFunc(all, func(w api.Workload) bool { return !s.Matches(w.Labels) }), err
}

// hostNames returns the names of the hosts that match, errs.NotFound if none does. Without -l it returns those that
// were typed, as the cluster spells them.
func (s *selectorFlag) hostNames(ctx context.Context, c *cluster, typed []string) (names []string, err error) {
	if s.Empty() {
		for _, text := range typed {
			if name := c.HostName(ctx, text); !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
		return names, nil
	}
	hosts, err := s.hosts(ctx, c)
	for _, h := range hosts {
		names = append(names, h.Name)
	}
	if err == nil && len(names) == 0 {
		err = s.matchesNo("host")
	}
	return names, err
}

// workloadNames returns the names of the workloads that match, errs.NotFound if none does. Without -l it returns those
// that were typed.
func (s *selectorFlag) workloadNames(ctx context.Context, c *cluster, typed []string) (names []string, err error) {
	if s.Empty() {
		return typed, nil
	}
	workloads, err := s.workloads(ctx, c)
	for _, w := range workloads {
		names = append(names, w.Name)
	}
	if err == nil && len(names) == 0 {
		err = s.matchesNo("service")
	}
	return names, err
}

// unmatchedView is a list that -l has left empty.
type unmatchedView string

func (v unmatchedView) WriteText(w io.Writer) {
	render.None(w, string(v), "drover label --help says how to set labels")
}
func (unmatchedView) MarshalJSON() ([]byte, error) { return json.Marshal([]string{}) }

func (s *selectorFlag) matchesNo(kind string) error {
	return errs.New(errs.NotFound, "no %s matches %s", kind, s).WithNext("%s shows their labels", listings[kind])
}

// workloadFilter returns a test of a workload's name. Without -l every name passes, also one that was removed.
func (s *selectorFlag) workloadFilter(ctx context.Context, c *cluster) (func(name string) bool, error) {
	names, err := s.workloadNames(ctx, c, nil)
	slices.Sort(names)
	return func(name string) bool {
		_, found := slices.BinarySearch(names, name)
		return found || s.Empty()
	}, err
}
