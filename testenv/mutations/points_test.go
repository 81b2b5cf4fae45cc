package mutations

const (
	pointOrders  = "coordinator/protection/decide.go"
	pointStores  = "coordinator/protection/decide_stores.go"
	pointsLeave  = "coordinator/protection/decide_leave.go"
	newerPoints  = "coordinator/protection/decide_newer.go"
	pointRecord  = "coordinator/record/pointhosts.go"
	offsiteRule  = "worker/points/offsite_rule.go"
	offsiteTests = "./worker/points -run DrawnOffsite"
	decisions    = "./coordinator/protection"
)

func init() { breakages = append(breakages, pointBreakages...) }

var pointBreakages = []breakage{
	{"points: those of a lost workload are dropped", []edit{{pointStores, "if w.Life == record.Lost || w.Life", "if w.Life"}}, decisions},
	{"points: they are dropped for newer ones on a host that may be gone", []edit{{pointStores, "return h.answers() && k.Epoch", "return k.Epoch"}}, decisions},
	{"points: they are dropped for damaged ones", []edit{{pointStores, ` && k.Damage == "" && k.Compare`, " && k.Compare"}}, decisions},
	{"points: they are dropped before there are newer ones", []edit{{pointStores,
		`return h.answers() && k.Epoch == w.Epoch && !k.Apart && k.Damage == "" && k.Compare(than) > 0`, "return k.Count >= 0"}}, decisions},
	{"points: those of a workload that the record lacks are dropped", []edit{{pointStores, "\t\treturn v.discarded(host, kept)\n", "\t\treturn true\n"}}, ""},
	{"points: a protection that the record lacks drops them", []edit{{pointStores, "return v.unwanted(w, kept) && !v.takesPoints", "return !v.takesPoints"}}, decisions},
	{"points: the last of an epoch goes with the next one's first", []edit{{pointStores, "case kept.Epoch == w.Epoch:", "case true:"}}, ""},
	{"points: a store overwrites the last of an epoch", []edit{{"worker/points/epochs.go", "if !ends {", "if true || !ends {"}},
		"./worker/points -run LastPoint"},
	{"points: a host gets them before it is recorded", []edit{{pointOrders, "if w.Points.Names(", "if true || w.Points.Names("}}, ""},
	{"points: the record keeps no host of an earlier order", []edit{{pointRecord, "return slices.Contains(p.To, s.Host) })", "return true })"}},
		"./coordinator/record -run Point"},
	{"points: a recovery does not wait for a host of a later order", []edit{{newerPoints, "return theirs.After(p.Epoch, order) || ", "return "},
		{newerPoints, `case u.Said.Workload != "" && `, "case false && "}}, ""},
	{"points: a new leader knows only what it has heard", []edit{{"coordinator/protection/points.go", "range w.Points.All() {", "range w.Points.All()[:0] {"}},
		"./coordinator -run PowerCut"},
	{"points: a copy that has missed some counts as the newest", []edit{{newerPoints, " && !ours.Behind.IsZero()", " && false"}}, decisions},
	{"points: held output does not wait for its hosts", []edit{{newerPoints, "case w.Output != nil && ", "case false && "}}, decisions},
	{"off-site: a rule removes another cluster's points", []edit{{offsiteRule, "return !p.Branch.Equal(newest.Branch) || ", "return "}}, offsiteTests},
	{"off-site: a host that lags removes newer points", []edit{{offsiteRule, "compare(p, newest) >= 0", "compare(p, newest) == 0"}}, offsiteTests},
	{"off-site: the last of an epoch goes at once", []edit{{offsiteRule, "spared[all[i].Dir] = true", "spared[all[i].Dir] = false"}}, offsiteTests},
	{"off-site: a recovery takes the points of a rehearsal", []edit{{"coordinator/recovery/archive_branches.go", "return known(w) && p.Branch", "return false && p.Branch"}},
		"./coordinator/recovery"},
	{"points: they leave against --to", []edit{{pointsLeave, " || !allowed(w, h.Name)", ""}}, decisions},
	{"points: rm deletes a lost workload's last ones without --force", []edit{{"coordinator/services/points.go", "if len(hosts) == 0 || there", "if true || there"}},
		"./coordinator -run OnlyCopy"},
	{"points: rm deletes the files of a tree that a recovery has outlived", []edit{{"coordinator/services/remove.go", " || superseded(w, left)", ""}},
		"./coordinator/services"},
}
