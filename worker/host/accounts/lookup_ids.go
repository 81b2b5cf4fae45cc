package accounts

import (
	"math"
	"strconv"
	"strings"

	"drover/internal/errs"
)

// NumericIDs parses Spec.User, "uid[:gid]". The gid defaults to the uid.
func NumericIDs(user string) (uid, gid int, err error) {
	if user == "" {
		return 0, 0, nil
	}
	u, g, both := strings.Cut(user, ":")
	if !both {
		g = u
	}
	uid, err1 := strconv.Atoi(u)
	gid, err2 := strconv.Atoi(g)
	if err1 != nil || err2 != nil || uid < 0 || gid < 0 {
		return 0, 0, errs.New(errs.Invalid, "user %q is not of the form uid[:gid]", user)
	}
	if max(uid, gid) >= math.MaxUint32 { // the kernel would truncate 1<<32 to root
		return 0, 0, errs.New(errs.Invalid, "user %q is out of range", user).WithNext("use numbers below %d", math.MaxUint32)
	}
	return uid, gid, nil
}
