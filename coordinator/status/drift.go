package status

import "drover/internal/model/reason"

// reportedBy passes on the problems that a host has found on itself.
func reportedBy(host string, problems []reason.Reason) (all []reason.Reason) {
	for _, p := range problems {
		p.Text = "host " + host + ": " + p.Text
		all = append(all, p)
	}
	return all
}
