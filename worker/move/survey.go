package move

import (
	"context"

	"drover/internal/wait"
	workerapi "drover/worker/api"
)

// Survey lists this host's parts in migrations, without dry runs. It waits for sessions that are being opened.
func (r *Registry) Survey(ctx context.Context) (all []workerapi.Part, err error) {
	for _, s := range r.all() {
		if err := wait.On(ctx, s.opened); err != nil {
			return nil, err
		}
		if req, st := s.req, s.state(); !req.DryRun {
			all = append(all, workerapi.Part{
				Migration: req.Migration, Role: req.Role, Source: req.Source.Host, Target: req.Target.Host,
				Epoch: req.Epoch, Spec: req.Spec, Options: req.Options, Step: st.Step, Verdict: st.Verdict,
			})
		}
	}
	return all, nil
}
