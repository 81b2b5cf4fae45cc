package worker

import (
	"net/http"

	"drover/internal/rpc"
	workerapi "drover/worker/api"
)

// handler serves the API. Each rebuild of the cluster begins a new generation, and only coordinators of the newest
// generation may call. The exception is the survey of what this host has, which is open to every generation.
func (a *Agent) handler() http.Handler {
	mux := http.NewServeMux()
	newest := http.NewServeMux()
	newest.Handle("/", workerapi.NewHandler(a.served()))
	rpc.Handle(newest, "POST "+workerapi.DirectionsPath, a.directed)
	mux.Handle("/", a.generation.Handler(newest))
	rpc.Handle(mux, "POST "+workerapi.SurveyPath, a.survey)
	return mux
}

func (a *Agent) survey(r *http.Request, in workerapi.SurveyRequest) (out workerapi.Survey, err error) {
	if in.Generation != 0 {
		if err := a.generation.Raise(r.Context(), in.Generation); err != nil {
			return out, err
		}
		a.log.Warn("the cluster is being rebuilt: older coordinators are refused", "generation", in.Generation)
	}
	return a.surveyOf(r.Context(), func(string) bool { return true }, 2) // the keys of both copies of the newest point
}
