package routed

import (
	"slices"

	"drover/internal/model/routes"
)

// Known returns the host's view without the routes and the other hosts. A rebuilt record learns its networks from it.
func (r *Router) Known() routes.View {
	r.mu.Lock()
	defer r.mu.Unlock()
	known := routes.View{Version: r.view.Version, Networks: slices.Clone(r.view.Networks), Tunnel: r.view.Tunnel}
	if own, ok := r.view.Members[r.cfg.Host]; ok {
		known.Members = map[string]routes.Member{r.cfg.Host: own}
	}
	return known
}
