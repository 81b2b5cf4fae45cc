package attached

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/worker/files/startfiles"
	"drover/worker/records"
)

// A start file that has not come along is a problem until the hosts are equal, or somebody removes the workload's
// directory of differences. That has the former owner's versions, as far as they were sent.

// The differences are compared again after compareShare times as long as that took.
const compareShare = 100

func (s *state) hasDifferences() bool {
	return len(s.Differs.Roots)+len(s.Differs.Needs)+len(s.Late) > 0
}

// unsettled returns the roots that differ, without those that the workload has made volumes since.
func (s *state) unsettled(spec workload.Spec) []startfiles.Root {
	return slices.DeleteFunc(slices.Clone(s.Differs.Roots), func(root startfiles.Root) bool {
		return slices.ContainsFunc(spec.Named(), func(v workload.Volume) bool { return startfiles.Within([]string{v.Host}, root.Path) })
	})
}

func (c *Controller) differencesDir(s *state) string {
	return filepath.Join(c.here.Store.Home(s.name), "differences")
}

// noteDifferencesLocked replaces s's differences by those of an arrival.
func (c *Controller) noteDifferencesLocked(s *state, declined startfiles.Set) error {
	dir := c.differencesDir(s)
	s.Differs, s.Late, s.nextCompare = declined.Outline(), nil, time.Time{}
	for i, root := range s.Differs.Roots { // no host may take an outline for the files
		s.Differs.Roots[i].Stays = cmp.Or(root.Stays, "it could not be installed")
	}
	if err := os.RemoveAll(dir); err != nil || !s.hasDifferences() {
		return err
	}
	var all []startfiles.File
	for _, root := range declined.Roots {
		all = append(all, slices.DeleteFunc(slices.Clone(root.Files), func(f startfiles.File) bool { return len(f.Content) == 0 })...)
	}
	return cmp.Or(os.MkdirAll(dir, 0o700), startfiles.Save(dir, all))
}

// Leaving notes the start files that have changed since a migration has sent them. It is called before r's volumes go.
func (c *Controller) Leaving(ctx context.Context, r records.Record, id migration.ID) {
	c.changeAndReconcile(ctx, r.Spec.Name, func(s *state) {
		if s.sentBy != id {
			return
		}
		s.Sent, s.Late, s.sentBy = s.sending, nil, ""
		carried := slices.DeleteFunc(slices.Clone(s.Sent.Roots), func(root startfiles.Root) bool { return root.Stays != "" })
		h := c.files(r.Spec.Volumes...)
		for _, d := range h.Compare(carried) {
			s.Late = append(s.Late, d.Paths()...)
		}
		if len(s.Late) > 0 {
			c.log.Warn("start files were changed at the end of a move, and stay here", "workload", s.name, "files", s.Late)
			_ = os.MkdirAll(c.differencesDir(s), 0o700) // else only the log says so
		}
	})
}

// differencesLocked returns the problems with s's start files that nobody has settled.
func (c *Controller) differencesLocked(s *state) (problems []reason.Reason) {
	if !s.hasDifferences() {
		return nil
	}
	dir, r, began := c.differencesDir(s), c.here.Store.Get(s.name), time.Now()
	switch _, err := os.Stat(dir); {
	case err != nil:
		s.Differs, s.Late = startfiles.Set{}, nil
	case r.State == records.Gone: // its next host has been told
		s.Differs = startfiles.Set{}
	case len(s.unsettled(r.Spec))+len(s.Differs.Needs) == 0: // the former owner's versions stay
		s.Differs = startfiles.Set{}
	case began.After(s.nextCompare):
		h := c.files(r.Spec.Volumes...)
		left := startfiles.Set{Needs: h.Missing(s.Differs.Needs)}
		for _, d := range h.Compare(s.Differs.Roots) {
			left.Roots = append(left.Roots, d.Root)
		}
		if s.Differs, s.nextCompare = left, began.Add(compareShare*time.Since(began)); !s.hasDifferences() {
			_ = os.RemoveAll(dir)
		}
	}
	if !s.hasDifferences() {
		_ = os.Remove(dir) // unless it has copies, which may be the last ones
	}
	if paths := append((startfiles.Set{Roots: s.unsettled(r.Spec)}).Paths(), s.Differs.Needs...); len(paths) > 0 {
		problems = append(problems, reason.New(reason.StartFilesDiffer, "%s would not restart as it ran before: these differ or are missing here: %s", s.name, some(paths)).
			WithCommand("copy them from its former host; or, if this host's are right, remove %s there", dir))
	}
	if len(s.Late) > 0 {
		problems = append(problems, reason.New(reason.StartFilesDiffer, "these changed too late to move with %s: %s", s.name, some(s.Late)).
			WithCommand("copy them to its new host, and remove %s here", dir))
	}
	return problems
}

// some joins the first few names.
func some(names []string) string {
	const most = 5
	if len(names) > most {
		names = append(slices.Clone(names[:most]), "…")
	}
	return strings.Join(names, ", ")
}
