package text

import (
	"regexp"
	"strings"

	"drover/internal/errs"
)

// This file fits the advice of a check that serves several commands to one of them.

// cold matches a clause that offers a cold move.
var cold = regexp.MustCompile(`(^|[,;])[^,;]*--mode cold[^,;]*`)

// ForSnapshot returns an advice for a move as it applies to a checkpoint or a restore point, which cannot be cold. Where
// only a cold move would keep some state right, a restart sets it right after a restore.
func ForSnapshot(text string) string {
	rest := strings.TrimLeft(cold.ReplaceAllString(text, ""), ",; ")
	switch {
	case rest == text:
		return text
	case strings.HasPrefix(rest, "if "):
		return rest + ", restart it after it has been restored"
	}
	return strings.TrimPrefix(rest, "or ")
}

// SnapshotError returns an error of a checkpoint with its advice as ForSnapshot gives it. err may be nil.
func SnapshotError(err error) error {
	next := ForSnapshot(errs.NextOf(err))
	if next == errs.NextOf(err) {
		return err
	}
	return errs.New(errs.KindOf(err), "%s", err.Error()).WithNext("%s", next)
}
