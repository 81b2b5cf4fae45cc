package services

import (
	"context"
	"maps"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// byItsFiles chooses the host for a new workload. If a lost or removed workload with the same name has left files on a
// host, the new one must start there; otherwise the result is req.Host. It refuses a start on empty or older data, and
// a start whose restore points would replace the last ones of a lost workload.
func (l *Services) byItsFiles(ctx context.Context, req api.RunRequest) (string, error) {
	name := req.Spec.Name
	w, err := l.node.Workload(name)
	if req.Fresh || !req.Spec.Traits().Sandboxed || err == nil && w.Life != record.Lost {
		return req.Host, nil
	}
	if err == nil && l.fleet.NewestPoint(w) != nil {
		return "", errs.New(errs.Refused, "%s is lost and has restore points, which those of a new start would replace", name).
			WithCode(errs.EarlierData).
			WithNext("drover recover %s brings it back; drover start %[1]s starts it from its files on %s; --fresh gives both up", name, w.Owner)
	}
	if err == nil && w.FilesUnsure && len(req.Spec.Carried()) > 0 {
		return "", errs.New(errs.Refused, "%s is lost, and no host is known to have its newest files", name).
			WithCode(errs.EarlierData).WithNext("put them on a host, and start it there with --fresh")
	}
	if err == nil { // it is lost
		if _, silent := l.fleet.Awake(w.Owner); req.Host == "" && silent == nil && l.node.RefuseCordoned(w.Owner) == nil {
			req.Host = w.Owner // the owner also has the logs, and any volumes that no move has detected yet
		}
		if w.Spec.Rootfs != "" && !l.lostAsIs(req) {
			return "", errs.New(errs.Refused, "%s is lost, and what it has written to its root is on %s; this would start without that", name, w.Owner).
				WithCode(errs.EarlierData).
				WithNext("drover start %s starts it there, and drover help update says how to change it; or add --fresh", name)
		}
	}
	var left record.LeftFiles
	found := false
	l.node.Read(func(s *record.State) { left, found = s.FilesFor(req.Spec) })
	_, removed := l.node.Host(left.Host)
	switch there := removed == nil && !l.fleet.Silent(left.Host, time.Now()); {
	case !found, req.Host == left.Host, there && err != nil && l.areGone(ctx, left):
		return req.Host, nil
	case there && req.Host == "":
		return left.Host, nil
	case there:
		return "", left.Elsewhere(req.Host).WithCode(errs.EarlierData).
			WithNext("start it with --host %s, then drover migrate %s --to %s; or add --fresh", left.Host, name, req.Host)
	case req.Host == "":
		req.Host = "another host"
	}
	return "", left.Elsewhere(req.Host).WithCode(errs.EarlierData).
		WithNext("bring %s back, or copy its files and add --fresh", left.Host)
}

// areGone reports whether a host says that it has no file in the volumes of a removed workload.
func (l *Services) areGone(ctx context.Context, left record.LeftFiles) bool {
	host, err := l.fleet.Awake(left.Host)
	if err != nil {
		return false
	}
	var dirs []string
	for _, v := range left.Volumes {
		dirs = append(dirs, v.Host)
	}
	all, err := host.Data(ctx, dirs)
	return err == nil && !slices.ContainsFunc(all, func(d workerapi.DataSeen) bool { return !d.Changed.IsZero() })
}

// lostAsIs reports whether a request repeats the start of a lost workload on its own host. Such a start keeps the
// workload's root file system and logs.
func (l *Services) lostAsIs(req api.RunRequest) bool {
	w, err := l.node.Workload(req.Spec.Name)
	return err == nil && !req.Fresh && w.Life == record.Lost && req.Host == w.Owner && (w.End != nil || w.Spec.Rootfs != "") &&
		maps.Equal(w.Labels.With(req.Labels), w.Labels) && (req.Group == "" || req.Group == w.Group) &&
		req.Spec.Traits().Sandboxed && w.Spec.WithFound(nil).Unresolved().Equal(req.Spec)
}
