package attached

import (
	"io"
	"slices"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/worker/files/startfiles"
)

// SentBundle is a bundle that the target of a move has installed. Somebody may edit a unit or change a password
// before the pause.
type SentBundle struct {
	c      *Controller
	spec   workload.Spec
	host   startfiles.Host
	bundle Bundle
}

// Refresh runs in the pause, so it does not wait for the Controller's lock, and reads only the roots that were touched.
func (sb *SentBundle) Refresh() (changed bool, _ error) {
	if sb.bundle.Project != "" { // containers write only to volumes, and the target has mounted their files by now
		return false, nil
	}
	accountsChanged, err := sb.refreshAccounts()
	if err != nil {
		return false, err
	}
	was := sb.bundle.Files
	now, paths := sb.host.ReadChanges(was, sb.bundle.Read)
	for i, root := range now.Roots {
		if root.Stays != was.Roots[i].Stays {
			return false, errs.New(errs.Refused, "%s has changed during the move, and %s", root.Path, root.Stays).
				WithNext("%s", sb.spec.AgainWith([]string{root.Path}))
		}
	}
	if sb.bundle.Files = now; len(paths) > 0 {
		slices.Sort(paths)
		sb.c.log.Info("start files are sent again in the pause", "workload", sb.spec.Name, "files", some(slices.Compact(paths)))
	}
	return len(paths) > 0 || accountsChanged, nil
}

// Send delivers the bundle to the target at the other end of conn.
func (sb *SentBundle) Send(conn io.ReadWriter) error {
	if err := deliver(sb.bundle, conn); err != nil {
		return err
	}
	return sb.c.change(sb.spec.Name, func(s *state) error {
		sb.noteLocked(s)
		return nil
	})
}

// noteLocked keeps what Leaving compares with.
func (sb *SentBundle) noteLocked(s *state) {
	s.sending.Roots = sb.bundle.Files.Outline().Roots
}
