package mutations

const (
	takeovers = "coordinator/record/takeover.go"
	unclaimed = "coordinator/services/unknown.go"
)

func init() { breakages = append(breakages, disasterBreakages...) }

var disasterBreakages = []breakage{
	{"disasters: a record that is behind its hosts gives a new epoch", []edit{{unclaimed, "return l.fleet.Behind(w)", "_ = w\nreturn nil"}},
		"./coordinator -run BehindItsHosts"},
	{"disasters: a new workload gets the name of an unknown tree", []edit{{unclaimed, "if t.Epoch > retired || lives && l.stillLives(ctx, t) {", "if false && lives && t.Epoch > retired {"}},
		"./coordinator -run UnknownTree"},
	{"disasters: a takeover does not wait for a silent host", []edit{{"coordinator/rebuild/takeover.go", "if len(unheard) > 0 {", "if false {"}},
		"./coordinator -run UnknownTree"},
	{"disasters: a takeover does not ask for the host of the newest point", []edit{{takeovers, `!answers && last != "" &&`, `false && !answers &&`}},
		"./coordinator/record -run Takeover"},
	{"disasters: a takeover chooses between two trees of one epoch", []edit{{takeovers, "other != host && twin.Epoch", "false && twin.Epoch"}},
		"./coordinator/record -run Takeover"},
	{"disasters: a backup loses a workload on a host that it lacks", []edit{{"coordinator/record/rebuild.go", "if r.collect(); found.Stale {", "if r.collect(); false {"}},
		"./coordinator/record -run Backup"},
	{"disasters: an old copy counts with its raised epoch", []edit{{"coordinator/record/rebuild.go", "if !older || lives[st.State] == Started {", "if !older || true {"}},
		"./coordinator/record -run RaisedEpoch"},
	{"disasters: a restored record recovers by itself", []edit{{"coordinator/record/rebuild_backup.go", "if found.Stale && w.Life == Lost", "if false && w.Life == Lost"}},
		"./coordinator/record -run Backup"},
	{"disasters: the root of an outlived tree is deleted", []edit{{"worker/resources/root.go", "len(entries) == 0 || r.Started.IsZero()", "len(entries) >= 0 || r.Started.IsZero()"}},
		"./worker/resources -run Outlived"},
}
