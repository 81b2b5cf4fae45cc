package run

import (
	"context"
	"slices"
	"strings"

	"drover/worker/internal/tree/accounts"
	"drover/worker/internal/tree/records"
	"drover/worker/internal/tree/resources"
	"drover/worker/keeper"
)

// resolveUser replaces the names in r's user by their numbers in the tree's root. The numbers are recorded, so that
// the tree and its files keep them on hosts where the names mean others. It also completes l.
func resolveUser(ctx context.Context, r *records.Record, l *keeper.Launch) error {
	if !accounts.Named(r.Spec.User) {
		return nil
	}
	a, err := accounts.Resolve(ctx, resources.Rootfs(r.Place.Rooted(r.Spec)), r.Spec.User)
	if err != nil {
		return err
	}
	r.Spec.UserName, r.Spec.User = r.Spec.User, a.IDs()
	l.Spec.User, l.Groups = a.IDs(), a.Groups
	for _, v := range a.Env {
		key, _, _ := strings.Cut(v, "=")
		if !slices.ContainsFunc(l.Spec.Env, func(set string) bool { return strings.HasPrefix(set, key+"=") }) {
			l.Spec.Env = append(slices.Clip(l.Spec.Env), v)
		}
	}
	_, _, err = keeper.IDs(r.Spec.User)
	return err
}
