package rpc

import (
	"regexp"
	"strings"

	"drover/internal/errs"
)

// A peer of protocol.Previous sends no codes. This file derives them from its wordings, which can no longer change. That
// peer also reads the same wordings in what this release sends, so they stay as long as this file does.

const previousAddressesLost = "it cannot keep its addresses: "

var previousVolumeNotEmpty = regexp.MustCompile(`the new volume \S+ is not empty`)

// previousMessages has the code of each message. The first group, if there is one, is what the code is about.
var previousMessages = []struct {
	code    errs.Code
	pattern *regexp.Regexp
}{
	{errs.Unrestorable, regexp.MustCompile(`its processes cannot be restored: `)},
	{errs.PointDamaged, regexp.MustCompile(`this copy of the restore point is damaged: (.+)`)},
	{errs.AddressesLost, regexp.MustCompile(`(?s)(` + previousAddressesLost + `.+)`)},
	{errs.AddressTaken, regexp.MustCompile(`address \S+ of workload \S+ is taken: (.+?) has it`)},
	{errs.VolumeNotEmpty, previousVolumeNotEmpty},
}

// previousCauses returns the causes of an error that a peer of protocol.Previous has sent.
func previousCauses(e *errs.Error) (causes []errs.Cause) {
	for _, m := range previousMessages {
		if groups := m.pattern.FindStringSubmatch(e.Msg); groups != nil {
			causes = append(causes, errs.Cause{Code: m.code, About: strings.Join(groups[1:], "")})
		}
	}
	switch {
	case strings.Contains(e.Next, "--fresh"):
		causes = append(causes, errs.Cause{Code: errs.EarlierData})
	case strings.Contains(e.Next, "with --volume"):
		causes = append(causes, errs.Cause{Code: errs.NeedsVolume})
	case e.Kind == errs.NotFound && strings.HasSuffix(e.Next, " hosts"):
		causes = append(causes, errs.Cause{Code: errs.NoSuchHost})
	}
	return causes
}

// PreviousFindingCode returns the code of a finding about host that has come from, or through, a peer of
// protocol.Previous. It returns "" if the finding needs none.
func PreviousFindingCode(host, detail, mend string) errs.Code {
	switch {
	case strings.HasPrefix(detail, previousAddressesLost):
		return errs.AddressesLost
	case strings.HasSuffix(detail, "its published ports will be at the target's address"):
		return errs.PortsStay
	case previousVolumeNotEmpty.MatchString(detail):
		return errs.VolumeNotEmpty
	case strings.Contains(mend, " prepare "+host+"`"):
		return errs.Unprepared
	}
	return ""
}
