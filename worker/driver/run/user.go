package run

import (
	"context"
	"slices"
	"strings"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/worker/driver/container/oci"
	"drover/worker/host/accounts"
	"drover/worker/keeper"
	"drover/worker/records"
	"drover/worker/resources"
)

// launchOf returns how to start r's command, with the defaults of its image and its user.
func launchOf(ctx context.Context, h *resources.Host, r *records.Record) (l keeper.Launch, err error) {
	if err := resolveUser(ctx, r); err != nil {
		return l, err
	}
	l.Output = h.Store.Output(r.Spec.Name)
	if l.Spec, err = oci.WithDefaults(r.Spec, r.Place.Root); err != nil {
		return l, err
	}
	if len(l.Spec.Command) == 0 {
		return l, errs.New(errs.Invalid, "it has no command").WithNext("drover update %s -- COMMAND", r.Spec.Name)
	}
	known := l.Spec.Resolved
	if known == nil {
		return l, nil
	}
	l.Spec.Resolved, l.Groups = nil, known.Groups
	for _, v := range known.Env {
		key, _, _ := strings.Cut(v, "=")
		if !slices.ContainsFunc(l.Spec.Env, func(set string) bool { return strings.HasPrefix(set, key+"=") }) {
			l.Spec.Env = append(slices.Clip(l.Spec.Env), v)
		}
	}
	return l, nil
}

// resolveUser replaces the names in r's user by their numbers in the tree's root. The numbers are recorded, so that
// the tree and its files keep them on hosts where the names mean others.
func resolveUser(ctx context.Context, r *records.Record) error {
	if !accounts.IsNamed(r.Spec.User) {
		return nil
	}
	a, err := accounts.ResolveUser(ctx, resources.Rootfs(r.Place.Rooted(r.Spec)), r.Spec.User)
	if err != nil {
		return err
	}
	known := workload.Resolved{Groups: a.Groups, Env: a.Env}
	if r.Spec.Resolved != nil {
		known.Image = r.Spec.Resolved.Image
	}
	r.Spec.UserName, r.Spec.User, r.Spec.Resolved = r.Spec.User, a.IDs(), &known
	_, _, err = accounts.NumericIDs(r.Spec.User)
	return err
}
