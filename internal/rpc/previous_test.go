package rpc

import (
	"encoding/json"
	"net/http"
	"slices"
	"testing"

	"drover/internal/errs"
)

func TestTheErrorsOfThePreviousReleaseGetTheirCodes(t *testing.T) {
	const lost = "it cannot keep its addresses: network shop is in use"
	for _, c := range []struct {
		kind, text, next string
		want             []errs.Cause
	}{
		{"failed", "no memory", "", nil},
		{"failed", "restore db: this copy of the restore point is damaged: a torn block\nundo: busy", "", []errs.Cause{{Code: errs.PointDamaged, About: "a torn block"}}},
		{"refused", "its processes cannot be restored: " + lost, "", []errs.Cause{{Code: errs.Unrestorable}, {Code: errs.AddressesLost, About: lost}}},
		{"conflict", "address 10.0.0.5 of workload web is taken: this host has it", "", []errs.Cause{{Code: errs.AddressTaken, About: "this host"}}},
		{"refused", "container on beta: the new volume data is not empty: it has x", "", []errs.Cause{{Code: errs.VolumeNotEmpty}}},
		{"refused", "db is lost", "put them on a host, and start it there with --fresh", []errs.Cause{{Code: errs.EarlierData}}},
		{"refused", "it may write /srv", "adopt it with --volume /srv if all of that is the container's", []errs.Cause{{Code: errs.NeedsVolume}}},
		{"not-found", `no host is called "x"`, "drover list hosts", []errs.Cause{{Code: errs.NoSuchHost}}},
	} {
		mux := http.NewServeMux()
		mux.HandleFunc("POST /x", func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(errs.KindNamed(c.kind).HTTPStatus())
			json.NewEncoder(w).Encode(map[string]string{"error": c.text, "kind": c.kind, "next": c.next})
		})
		if got := errs.CausesOf(Call(t.Context(), serve(t, mux), "POST", "/x", nil, nil)); !slices.Equal(got, c.want) {
			t.Errorf("%q has the causes %v, want %v", c.text, got, c.want)
		}
	}
}

func TestTheFindingsOfThePreviousReleaseGetTheirCodes(t *testing.T) {
	for _, c := range []struct {
		detail, mend string
		want         errs.Code
	}{
		{"it cannot keep its addresses: network shop is in use", "", errs.AddressesLost},
		{"its published ports will be at the target's address", "", errs.PortsStay},
		{"the new volume data is not empty: it has x", "", errs.VolumeNotEmpty},
		{"its program is not here", "run `drover prepare beta`, or install it here", errs.Unprepared},
		{"its program is not here", "install it here", ""},
	} {
		if got := PreviousFindingCode("beta", c.detail, c.mend); got != c.want {
			t.Errorf("%q has the code %q, want %q", c.detail, got, c.want)
		}
	}
}
