package mutations

const (
	leaseTerms   = "internal/model/lease/lease.go"
	leasePromise = "internal/model/lease/promise.go"
	leaseTable   = "coordinator/recovery/decide_leases.go"
	leaseRecord  = "coordinator/record/leases.go"
	leaseSim     = "./testenv/sim/leasesim -schedules 20000"
)

func init() { breakages = append(breakages, leaseBreakages...) }

var leaseBreakages = []breakage{
	{"lease: no margin for clocks that drift", []edit{{leaseTerms, "stopped + stopped/50", "stopped"}}, leaseSim},
	{"lease: no time to freeze", []edit{{leaseTerms, "l.For + FreezeWithin", "l.For"}}, leaseSim},
	{"lease: the watchdog's second expiry is not waited for", []edit{{leaseTerms, " + 2*l.Watchdog", " + l.Watchdog"}}, leaseSim},
	{"lease: a denial releases the tree", []edit{{leaseTerms, "case a.Released:", "case a.ID == 0:"}}, leaseSim},
	{"lease: a shorter one keeps the old end", []edit{{leaseTerms, "sent + a.For", "max(h.Until, sent+a.For)"}}, leaseSim},
	{"lease: a deposed leader grants it", []edit{{leaseTable, "agree > voters/2", "agree > 0"}}, leaseSim},
	{"lease: a new leader does not wait", []edit{{leaseTable, "return t.since", "return time.Time{}"}}, leaseSim},
	{"lease: granted beside the verdict", []edit{{leaseTable, "case t.Revoked(w):", "case false:"}}, leaseSim},
	{"lease: granted to an earlier owner", []edit{{leaseTable, "w.Owner != host || w.Epoch != c.Epoch || ", ""}}, leaseSim},
	{"lease: counted on before it is confirmed", []edit{{leaseTable, " || !w.Lease.Confirmed", ""}}, leaseSim},
	{"lease: any claim confirms it", []edit{{leaseTable, "c.Holds == l.ID && ", ""}}, leaseSim},
	{"lease: a verdict of another term stands", []edit{{leaseRecord, "case e.Term != c.term:", "case false:"}}, leaseSim},
	{"lease: a verdict on another one stands", []edit{{leaseRecord, " || w.Lease.ID != e.ID", ""}}, leaseSim},
	{"lease: a verdict needs no guarantor", []edit{{leaseRecord, "case !w.Lease.Guarantors.StoppedBy(e.Revoked.Current()):", "case false:"}}, leaseSim},
	{"lease: the last promise is not waited for", []edit{{leaseTerms, "idle[host] >= l.Wait()", "true"}}, leaseSim},
	{"lease: one guarantor's promise renews it", []edit{{leasePromise, "!slices.Contains(by, host)", "len(by) == 0 || host == \"\""}}, leaseSim},
	{"lease: promised after its revocation", []edit{{leasePromise, "if l.Revoked[workload].Covers(g) {", "if false {"}}, leaseSim},
	{"lease: a new worker has promised nothing", []edit{{leasePromise, "return now.Sub(l.opened)", "return time.Hour"}}, leaseSim},
	{"lease: former guarantors are forgotten at once", []edit{{leasePromise, " && stopped(g.Former)", ""}}, leaseSim},
	{"lease: guarantors change twice unconfirmed", []edit{{leaseTable, " && (!l.Confirmed || c.Holds == l.ID)", ""}}, leaseSim},
}
