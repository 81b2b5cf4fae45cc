package attached

import (
	"io"
	"slices"
	"time"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/worker/internal/files/startfiles"
)

// sentBundle is a bundle that the target of a move has installed. The program may go on writing its files: state beside
// its code, or its own settings. It implements tree.SentStartFiles.
type sentBundle struct {
	c      *Controller
	spec   workload.Spec
	host   startfiles.Host
	bundle Bundle
	search dataSearch
}

// dataSearch says where a tree's data is looked for, and from when on files count as its data.
type dataSearch struct {
	dirs  []string
	after time.Time
}

// Refresh runs in the pause, so it does not wait for the Controller's lock, and reads only the roots that were touched.
// A live move searches directories, which may be large, only if there is a sign of data.
func (sb *sentBundle) Refresh(isCold bool) (changed bool, _ error) {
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
	if isCold || len(paths)+len(sb.bundle.Data.Roots) > 0 {
		data := sb.host.DataIn(sb.search.dirs, sb.search.after).Sample
		paths, sb.bundle.Data = append(paths, data.NewSince(sb.bundle.Data)...), data
	}
	if sb.bundle.Files = now; len(paths) > 0 {
		slices.Sort(paths)
		sb.c.log.Info("start files are sent again in the pause", "workload", sb.spec.Name, "files", some(slices.Compact(paths)))
	}
	return len(paths) > 0 || accountsChanged, nil
}

func (sb *sentBundle) Send(conn io.ReadWriter) error {
	if err := deliver(sb.bundle, conn); err != nil {
		return err
	}
	return sb.c.change(sb.spec.Name, func(s *state) error {
		sb.noteLocked(s)
		return nil
	})
}

// noteLocked keeps what Leaving compares with.
func (sb *sentBundle) noteLocked(s *state) {
	s.sending.Roots, s.sentData, s.search = sb.bundle.Files.Outline().Roots, sb.bundle.Data, sb.search
}
